import CycladesPaxos
import CycladesReplication
import Glibc
import Testing

@testable import CycladesMapReduce

/// Passes every record on with its number of bytes.
private struct Lengths<Format: RecordFormatName>: SortingJob {
  static var name: String { "lengths" }
  static var records: RecordFormat { Format.records }
  init(arguments: [String]) {}
  func map(_ record: RawSpan, into output: inout Emitter<ByteString, Int>) {
    output.emit(record, record.byteCount)
  }
}

/// Adds up the seconds of pages, from lines of JSON.
private struct Visits: CombiningJob {
  typealias Combine = Sum<Int>
  struct Visit: Decodable { var page: String, seconds: Int }
  static let name = "visits"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<String, Int>) throws {
    let visit = try line.decodedJSON(as: Visit.self)
    output.emit(visit.page, visit.seconds)
  }
}

private protocol RecordFormatName { static var records: RecordFormat { get } }
private enum CSV: RecordFormatName { static let records = RecordFormat.csv }
private enum Fixed: RecordFormatName { static let records = RecordFormat.fixed(byteCount: 5) }
private enum Prefixed: RecordFormatName { static let records = RecordFormat.lengthPrefixed }
private enum Lines: RecordFormatName { static let records = RecordFormat.line }

@Suite("Formats", .timeLimit(.minutes(5)))
struct FormatTests {
  private func run<Format: RecordFormatName>(
    _ format: Format.Type, _ input: [String], _ folder: TemporaryFolder,
    _ change: (inout JobConfiguration) -> Void = { _ in }
  ) throws -> String {
    var jobs = JobRegistry()
    jobs.register(Lengths<Format>.self)
    var configuration = JobConfiguration(
      job: "lengths", inputs: input, output: folder.file("out"))
    configuration.partitions = 1
    configuration.splitBytes = 1 << 16
    configuration.overwrites = true
    change(&configuration)
    _ = try MapReduce.run(configuration, jobs: jobs, logger: quiet)
    return String(
      decoding: try shell(
        "cd '\(folder.file("out"))' && for p in part-*; do case $p in *.gz) gzip -dc $p;; "
          + "*.zst) zstd -dcq $p;; *) cat $p;; esac; done"), as: UTF8.self)
  }

  @Test("a CSV record may hold newlines and separators between quotes")
  func csv() throws {
    let folder = try TemporaryFolder()
    let text = "a,\"b\nc\",d\r\n\"x \"\"y\"\" \n\n z\"\nlast"
    let output = try run(CSV.self, [folder.write("t.csv", text)], folder) { $0.format = .jsonLines }
    #expect(
      output == """
        {"key":"\\"x \\"\\"y\\"\\" \\u000a\\u000a z\\"","value":14}
        {"key":"a,\\"b\\u000ac\\",d","value":9}
        {"key":"last","value":4}

        """)
  }

  @Test("a quote inside a field of CSV is content")
  func inches() throws {
    let folder = try TemporaryFolder()
    let text = "1,5\" nail,3\n2,6\" nail,4\n\"\"\"3\"\"\",\"7\"\" \nnail\",5\n"
    let output = try run(CSV.self, [folder.write("t.csv", text)], folder)
    #expect(
      output == """
        \"""3\""","7"" \nnail",5\t21
        1,5" nail,3\t11
        2,6" nail,4\t11

        """)
  }

  @Test("a CSV file that ends within quotes has a bad record at its end, and not a long one")
  func openQuote() throws {
    let folder = try TemporaryFolder()
    let path = try folder.write("t.csv", "a,\"b\nc\"\nd,\"e\nf,g\nh,i\n")
    #expect {
      try run(CSV.self, [path], folder)
    } throws: { "\($0)".contains("t.csv at byte 8: a quoted field is not closed") }
    let output = try run(CSV.self, [path], folder) { $0.badRecordLimit = 1 }
    #expect(output == "a,\"b\nc\"\t7\n")
  }

  @Test("records of separated fields end where Python sees their ends", arguments: seeds(4))
  func separated(seed: UInt64) throws {
    let folder = try TemporaryFolder()
    var random = SplitMix(seed: seed)
    for separator in ",;" {
      let text = (0..<20_000).map { _ in "ab,;\"\"\n".utf8.randomElement(using: &random) ?? 0 }
      let path = try folder.write("text", text)
      let program = """
        import csv
        rows = csv.reader(open('\(path)', newline=''), delimiter='\(separator)')
        print(*[rows.line_num for row in rows], sep=',')
        """
      let expected = try shell("python3 -c \"\(program)\"")
      let span = text.rawSpan
      var (offset, lines) = (0, 0)
      var ends: [String] = []
      while offset < text.count {
        let next = separatedRecord(span, offset, separator.asciiValue ?? 0).next
        lines += text[offset..<next].count(where: { $0 == 0x0a })
        if text[next - 1] != 0x0a { lines += 1 }
        ends.append("\(lines)")
        offset = next
      }
      #expect(ends.count > 100)
      #expect(ends.joined(separator: ",") + "\n" == String(decoding: expected, as: UTF8.self))
    }
  }

  @Test("lines of JSON are records, and others are bad ones; JSONL that a job wrote is read again")
  func jsonLines() throws {
    let folder = try TemporaryFolder()
    let text = #"{"page":"a\u00e9","seconds":2}"# + "\n" + #"{"seconds":3,"page":"aé"}"# + "\nno\n"
    var jobs = JobRegistry()
    jobs.register(Visits.self)
    var job = JobConfiguration(
      job: "visits", inputs: [try folder.write("visits.jsonl", text)], output: folder.file("out"))
    job.badRecordLimit = 1
    job.format = .jsonLines
    #expect(try MapReduce.run(job, jobs: jobs, logger: quiet).badRecords == 1)
    #expect(
      try outputLines(folder.file("out")) == Array(#"{"key":"aé","value":5}"#.utf8) + [0x0A])
  }

  @Test("fields are cut with and without quotes")
  func fields() {
    func fields(_ text: String, _ quote: UInt8?, limit: Int = 64) -> [String] {
      let bytes = Array(text.utf8)
      let span = bytes.rawSpan
      return span.withFields(separatedBy: UInt8(ascii: ","), quote: quote, limit: limit) { fields in
        (0..<fields.count).map { fields.text($0) }
      }
    }
    let quote = UInt8(ascii: "\"")
    #expect(fields("a,b,,c", nil) == ["a", "b", "", "c"])
    #expect(fields("", nil) == [""] && fields("", quote) == [""])
    #expect(fields(",", nil) == ["", ""] && fields(",", quote) == ["", ""])
    #expect(fields("a,\"b,\"\"c\"\"\",d", quote) == ["a", "b,\"c\"", "d"])
    #expect(fields("a,\"b,c\",d", nil) == ["a", "\"b", "c\"", "d"])
    #expect(fields("a,b,c,d", nil, limit: 2) == ["a", "b,c,d"])
    let long = (0..<60).map { String(repeating: "x", count: $0 % 23) }
    #expect(fields(long.joined(separator: ","), nil) == long)
    #expect(fields(long.joined(separator: ","), quote) == long)
    #expect(fields("\"never closed, x", quote) == ["never closed, x"])
  }

  @Test("numbers with a point are read exactly, and nothing else is a number")
  func fixedPoint() {
    func read(_ text: String, _ decimals: Int) -> Int? {
      let bytes = Array(text.utf8)
      let span = bytes.rawSpan
      return span.fixedPoint(decimals: decimals)
    }
    #expect(read("12.5", 2) == 1250 && read("-0.07", 2) == -7 && read("3", 2) == 300)
    #expect(read("-12", 0) == -12 && read("5.", 1) == 50 && read(".5", 1) == 5)
    // Nanoseconds since 1970, and what an Int can hold at most.
    #expect(read("1766400000123456789", 0) == 1_766_400_000_123_456_789)
    #expect(read("9223372036854775807", 0) == .max && read("9223372036854775808", 0) == nil)
    #expect(read("-9223372036854775808", 0) == .min && read("-9223372036854775809", 0) == nil)
    #expect(read("92233720368547758.07", 2) == .max && read("92233720368547758.1", 2) == nil)
    #expect(read(String(repeating: "0", count: 50) + "7", 0) == 7)
    for text in ["", "-", ".", "1.234", "x", "1e5", "1 ", "--1", "1.2.3", "9999999999999999999"] {
      #expect(read(text, 2) == nil, "\(text)")
    }
  }

  @Test("records of a fixed size are cut between records")
  func fixed() throws {
    let folder = try TemporaryFolder()
    let count = 60_000
    let text = (0..<count).map { String($0 + 10_000) }.joined()
    let output = try run(Fixed.self, [folder.write("fixed", text)], folder)
    #expect(
      output == (0..<count).map { "\($0 + 10_000)\t5\n" }.joined())
    #expect {
      try run(Fixed.self, [folder.write("fixed", "1234512")], folder)
    } throws: { "\($0)".contains("fixed at byte 5: the last record is incomplete") }
  }

  @Test("pairs are read back as records that follow their length")
  func pairs() throws {
    let folder = try TemporaryFolder()
    let lines = (0..<5000).map { "key \($0 * 7919 % 5000)" }
    let input = try folder.write("text", lines.joined(separator: "\n"))
    _ = try run(Lines.self, [input], folder) { $0.format = .pairs }
    _ = try shell("mv '\(folder.file("out"))/part-00000' '\(folder.file("pairs"))'")
    var records = 0
    let bytes = try Files.contents(folder.file("pairs"))
    var offset = 0
    let span = bytes.rawSpan
    while offset < bytes.count {
      let record = prefixedRecord(span, offset)
      span.extracting(record.from..<record.to).withPair { key, value in
        records += key.byteCount == value.littleEndianInteger(as: Int.self) ? 1 : 0
      }
      offset = record.next
    }
    #expect(records == 5000)
    let output = try run(Prefixed.self, [folder.file("pairs")], folder)
    #expect(output.utf8.count(where: { $0 == 0x0a }) == 5000)
    _ = try shell("truncate -s -3 '\(folder.file("pairs"))'")
    #expect {
      try run(Prefixed.self, [folder.file("pairs")], folder)
    } throws: { "\($0)".contains("the last record is incomplete") }
  }

  @Test(
    "compressed input is read, and compressed output is what it should be",
    .enabled(if: OutputCompression.isBuilt), arguments: ["gzip", "zstd"])
  func compression(_ tool: String) throws {
    let folder = try TemporaryFolder()
    let suffix = tool == "gzip" ? "gz" : "zst"
    let plain = try folder.write(
      "plain", (0..<90_000).map { "\($0 * 7919 % 90_000) some text\n" }.joined())
    let expected = try run(Lines.self, [plain], folder)
    // Two members or frames, one behind the other.
    let both = folder.file("both." + suffix)
    _ = try shell("head -n 30000 '\(plain)' | \(tool) -c > '\(both)'")
    _ = try shell("tail -n +30001 '\(plain)' | \(tool) -c >> '\(both)'")
    let compression = try #require(OutputCompression(rawValue: tool))
    let output = try run(Lines.self, [both], folder) { $0.compression = compression }
    #expect(output == expected)
    #expect(
      try shell("ls '\(folder.file("out"))' | grep -c 'part-00000.\(suffix)'") == Array("1\n".utf8))
    let capitals = folder.file("BOTH." + suffix.uppercased())
    _ = try shell("cp '\(both)' '\(capitals)'")
    #expect(try run(Lines.self, [capitals], folder) == expected)
    for (change, words) in [
      ("truncate -s -9 '\(both)'", "unexpected end of file"),
      ("printf 'xyzzyxyzzy' | dd of='\(both)' bs=1 seek=0 conv=notrunc 2>/dev/null", "is corrupt"),
      ("truncate -s 0 '\(both)'", "unexpected end of file"),
    ] {
      _ = try shell(change)
      #expect {
        try run(Lines.self, [both], folder)
      } throws: { "\($0)".contains(words) && "\($0)".contains(both) }
    }
  }

  @Test(
    "zeros behind gzip are none of its content", .enabled(if: OutputCompression.isBuilt),
    arguments: [1, 7, 600_000])
  func padding(count: Int) throws {
    let folder = try TemporaryFolder()
    let path = folder.file("text.gz")
    _ = try shell("(echo a | gzip; head -c \(count) /dev/zero; echo b | gzip) > '\(path)'")
    #expect(try run(Lines.self, [path], folder) == "a\t1\nb\t1\n")
    _ = try shell("(echo a | gzip; head -c \(count) /dev/zero) > '\(path)'")
    #expect(try run(Lines.self, [path], folder) == "a\t1\n")
    _ = try shell("head -c \(count) /dev/zero > '\(path)'")
    #expect(throws: MapReduceError.self) { try run(Lines.self, [path], folder) }
  }

  @Test("a compressed standard input is read", .enabled(if: OutputCompression.isBuilt))
  func compressedPipe() throws {
    let output = try shell(
      "echo a | gzip | '\(program)' mapreduce wordcount --input - --output - 2>/dev/null")
    #expect(output == Array("a\t1\n".utf8))
  }

  @Test("a damaged container is never read as text, whatever its name")
  func misnamed() throws {
    let folder = try TemporaryFolder()
    let starts: [[UInt8]] = [
      [0x1F, 0x8B, 8, 0], [0x28, 0xB5, 0x2F, 0xFD, 4], Array("BZh91AY&SY".utf8),
      [0xFD, 0x37, 0x7A, 0x58, 0x5A, 0, 0],
    ]
    for start in starts {
      let path = try folder.write("text", start + Array(repeating: 10, count: 9))
      #expect { try run(Lines.self, [path], folder) } throws: {
        ($0 as? MapReduceError)?.code == .input && "\($0)".contains(path)
      }
    }
  }
}

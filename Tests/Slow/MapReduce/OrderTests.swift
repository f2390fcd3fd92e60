import CycladesPaxos
import CycladesReplication
import Glibc
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// Counts lines; odd numbers of bytes go to part 0.
private struct Chosen: CombiningJob {
  typealias Combine = Count
  static let name = "chosen"
  static let short = JobCounter(2, "short lines")
  static let groups = JobCounter(0, "unused")
  static var counters: [JobCounter] { [short, groups] }
  init(arguments: [String]) {}
  var partitioner: (@Sendable (RawSpan, Int) -> Int)? {
    { key, count in key.byteCount % 2 == 1 ? 0 : count - 1 }
  }
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {
    if line.byteCount < 3 { output.count(Self.short) }
    output.emit(line, 1)
  }
}

/// Adds up, in whatever order, the numbers of "key number".
private struct Totals: ReducingJob {
  static let name = "totals"
  static let keys = JobCounter(5, "keys")
  static var counters: [JobCounter] { [keys] }
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {
    line.withFields(separatedBy: UInt8(ascii: " ")) { fields in
      output.emit(fields[0], fields[1].fixedPoint() ?? 0)
    }
  }
  func reduce(
    _ key: ByteString, _ values: inout Values<Int>, into output: inout ReduceOutput
  ) throws {
    var total = 0
    while let value = try values.next() { total += value }
    output.count(Self.keys)
    output.emit(total)
  }
}

/// Counts the lines of each group, which are sorted by their numbers, over all parts.
private struct Histories: ReducingJob {
  static let name = "histories"
  static let order = OutputOrder.total
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<OrderedKey<ByteString, Int>, Int>) {
    line.withFields(separatedBy: UInt8(ascii: " ")) { fields in
      output.emit(
        OrderedKey(ByteString(fields[0].copied()), fields[1].fixedPoint() ?? 0), 1)
    }
  }
  func reduce(
    _ key: OrderedKey<ByteString, Int>, _ values: inout Values<Int>, into output: inout ReduceOutput
  ) throws {
    var count = 0
    while try values.next() != nil { count += 1 }
    output.emit(count)
  }
}

/// Sorts lines, but those that begin with '#'.
private struct Uncommented: SortingJob {
  static let name = "uncommented"
  static let order = OutputOrder.total
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, NoValue>) {
    if line.copied().first != UInt8(ascii: "#") { output.emit(line, NoValue()) }
  }
}

@Suite("Order, partitions and memory", .timeLimit(.minutes(5)))
struct OrderTests {
  private let jobs = {
    var jobs = JobRegistry.samples
    jobs.register(Chosen.self)
    jobs.register(Totals.self)
    jobs.register(Uncommented.self)
    jobs.register(Histories.self)
    return jobs
  }()

  private func configuration(
    _ job: String, _ folder: TemporaryFolder, _ lines: some Sequence<String>
  ) throws -> JobConfiguration {
    let input = try folder.write("text", lines.map { $0 + "\n" }.joined())
    var configuration = JobConfiguration(job: job, inputs: [input], output: folder.file("out"))
    configuration.splitBytes = 1 << 16
    configuration.overwrites = true
    return configuration
  }

  private func parts(_ configuration: JobConfiguration) throws -> [UInt8] {
    _ = try MapReduce.run(configuration, jobs: jobs, logger: quiet)
    return try shell("cat '\(configuration.output)'/part-*")
  }

  @Test("sort gives what sort gives, over all parts in order", arguments: [1, 2, 7])
  func sort(partitions: Int) throws {
    let folder = try TemporaryFolder()
    var random = SplitMix(seed: 3)
    let lines = (0..<40_000).map { _ in
      String(Int.random(in: 0..<30_000, using: &random), radix: 7)
    }
    var configuration = try configuration("sort", folder, lines)
    configuration.partitions = partitions
    #expect(try parts(configuration) == shell("sort '\(folder.file("text"))'"))
    if partitions > 1 {
      // The sample cuts into shares that are somewhat alike.
      let sizes = try shell("wc -c < '\(folder.file("out"))/part-00000'")
      let first = Int(String(decoding: sizes.filter { $0 != 0x0a }, as: UTF8.self)) ?? 0
      let total = lines.reduce(0) { $0 + $1.utf8.count + 1 }
      #expect(first > total / partitions / 2 && first < total / partitions * 2)
    }
  }

  @Test("more parts than different keys leave some empty")
  func fewKeys() throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration("sort", folder, ["b", "a", "b", "b"])
    configuration.partitions = 9
    #expect(try parts(configuration) == Array("a\nb\nb\nb\n".utf8))
  }

  @Test("parts are in order also when the sample of keys finds none")
  func emptySample() throws {
    let folder = try TemporaryFolder()
    let comments = (0..<20_000).map { "# comment \($0)" }
    let lines = (0..<100).map { "\($0 * 37 % 100)" }
    var configuration = try configuration("uncommented", folder, comments + lines)
    configuration.splitBytes = 1 << 20
    configuration.partitions = 4
    #expect(try parts(configuration) == shell("grep -v '#' '\(folder.file("text"))' | sort"))
  }

  @Test("lines of megabytes have boundaries, of a few kilobytes")
  func longSample() throws {
    let folder = try TemporaryFolder()
    let input = folder.file("text")
    _ = try shell(
      "for i in $(seq 10 39); do printf $i; head -c 5000000 /dev/zero | tr '\\0' x; echo; done"
        + " > '\(input)'")
    var configuration = JobConfiguration(job: "sort", inputs: [input], output: folder.file("out"))
    configuration.splitBytes = 5 << 20
    configuration.partitions = 3
    let boundaries = try PlannedJob(configuration, jobs: jobs).setup.boundaries
    #expect(boundaries.allSatisfy { $0.count < 10_000 })
    let numbers = boundaries.map { Int(String(decoding: $0.prefix(2), as: UTF8.self)) ?? 0 }
    #expect(numbers.count == 2 && (16...24).contains(numbers[0]) && (26...34).contains(numbers[1]))
  }

  @Test("the sample of short lines is spread over the input, too")
  func shortSample() throws {
    let folder = try TemporaryFolder()
    let input = folder.file("text")
    let program = #"{ for (i = 0; i < 2070000; i++) printf "%05x\n", i / 2 }"#
    _ = try shell("awk 'BEGIN \(program)' > '\(input)'")
    var configuration = JobConfiguration(job: "sort", inputs: [input], output: folder.file("out"))
    configuration.splitBytes = 1 << 17
    configuration.partitions = 2
    let boundary = try PlannedJob(configuration, jobs: jobs).setup.boundaries[0]
    let number = try #require(Int(String(decoding: boundary, as: UTF8.self), radix: 16))
    #expect((450_000...585_000).contains(number))
  }

  @Test("a job chooses partitions and counts")
  func partitioner() throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration("chosen", folder, ["a", "bb", "ccc", "dddd", "a"])
    configuration.partitions = 3
    let summary = try MapReduce.run(configuration, jobs: jobs, logger: quiet)
    #expect(summary.counters == ["short lines": 3, "unused": 0])
    #expect(
      try Files.contents(folder.file("out/part-00000")) == Array("a\t2\nccc\t1\n".utf8))
    #expect(try Files.contents(folder.file("out/part-00001")) == [])
    #expect(
      try Files.contents(folder.file("out/part-00002")) == Array("bb\t1\ndddd\t1\n".utf8))
  }

  @Test("the greatest of each group come first, in order")
  func topK() throws {
    let folder = try TemporaryFolder()
    var random = SplitMix(seed: 8)
    var expected: [String: [Int]] = [:]
    let lines = (0..<9000).map { _ in
      let (host, size) = (
        "h\(Int.random(in: 0..<40, using: &random))",
        Int.random(in: -99...99_999, using: &random)
      )
      expected[host, default: []].append(size)
      return "\(host) \(size)"
    }
    var configuration = try configuration("topk", folder, lines)
    try configuration.set(TopK.Parameters(count: 3, group: 0, number: 1), of: TopK.self)
    _ = try parts(configuration)
    for host in expected.keys {
      let found = try shell(
        "cat '\(folder.file("out"))'/part-* | grep '^\(host)\t' | cut -d' ' -f2")
      let best = expected[host, default: []].sorted(by: >).prefix(3)
      #expect(String(decoding: found, as: UTF8.self) == best.map { "\($0)\n" }.joined())
    }
    // Each part has its share of the groups.
    let filled = try shell("find '\(folder.file("out"))' -name 'part-*' -size +0 | wc -l")
    #expect(filled == Array("4\n".utf8))
    configuration.arguments = ["{\"count\":0}"]
    #expect(throws: MapReduceError.self) { try parts(configuration) }
  }

  @Test("a field is itself, however many are before it", arguments: [62, 63, 70, 79])
  func wideLines(field: Int) throws {
    let folder = try TemporaryFolder()
    let lines = (0..<6).map { line in
      (0..<80).map { "\($0 * 10 + line % 2)" }.joined(separator: ",")
    }
    for (job, parameters) in [
      ("groupby", "\"by\":[\(field)],\"number\":\(field)"),
      ("topk", "\"count\":1,\"group\":\(field),\"number\":\(field),\"separator\":\",\""),
    ] {
      var configuration = try configuration(job, folder, lines)
      configuration.arguments = ["{\(parameters)}"]
      _ = try parts(configuration)
      let keys = try MapReduce.lines(of: configuration.output).map { $0.split(separator: "\t")[0] }
      #expect(Set(keys) == ["\(field * 10)", "\(field * 10 + 1)"], "\(job)")
    }
  }

  @Test("keys with an order keep groups apart that are prefixes of each other")
  func orderedKeys() throws {
    var writer = try ByteWriter(Region(reserving: 1 << 16))
    let groups: [[UInt8]] = [[], [0], [0, 0], [0, 1], [1], [1, 0], [1, 0, 0], [1, 1]]
    var encoded: [[UInt8]] = []
    for group in groups {
      for order in [-1.5, 0, 2] {
        writer.removeAll()
        OrderedKey(ByteString(group), order).encodeKey(into: &writer)
        let read = try OrderedKey<ByteString, Double>(decodingKey: writer.span)
        #expect(read.group.bytes == group && read.order == order)
        encoded.append(writer.span.copied())
      }
    }
    #expect(zip(encoded, encoded.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) })
  }

  @Test("parts that are in order do not divide a group", arguments: [2, 5])
  func orderedGroups(partitions: Int) throws {
    let folder = try TemporaryFolder()
    let lines = (0..<9000).map { "group-\($0 % 3) \($0 * 7919 % 9000)" }
    var configuration = try configuration("histories", folder, lines)
    configuration.partitions = partitions
    #expect(try parts(configuration) == Array("group-0\t3000\ngroup-1\t3000\ngroup-2\t3000\n".utf8))
  }

  @Test("what does not fit into memory is spilled, with the same answer", arguments: [1, 2])
  func spilling(threads: Int) throws {
    let folder = try TemporaryFolder()
    let lines = (0..<30_000).map {
      "k\($0 * 7919 % 28_000)-\(String(repeating: "x", count: 240)) 1"
    }
    for job in ["totals", "sort", "chosen"] {
      var configuration = try configuration(job, folder, lines)
      configuration.threads = threads
      configuration.splitBytes = 1 << 20
      configuration.partitions = 2
      let expected = try parts(configuration)
      // Below what a user may ask for, so that little data will do.
      let planned = try PlannedJob(configuration, jobs: jobs, memoryBytes: 8 << 20)
      let output = try OutputFolder(
        claiming: folder.file("small"), job: job, overwrites: true)
      let summary = try LocalRunner(planned, into: output, cancellation: JobCancellation())
        .run { _ in }
      #expect(summary.spilledBytes > 2 << 20, "\(job)")
      #expect(try shell("cat '\(folder.file("small"))'/part-*") == expected, "\(job)")
    }
  }

  @Test("what is spilled is written a few times, however often memory was full")
  func merges() throws {
    let folder = try TemporaryFolder()
    var random = SplitMix(seed: 4)
    let filling = String(repeating: "x", count: 980)
    var configuration = try configuration(
      "sort", folder, (0..<32_000).map { _ in "\(random.next()) \(filling)" })
    configuration.partitions = 1
    // A merge holds 32 runs, and each of the 500 splits is one.
    let planned = try PlannedJob(configuration, jobs: jobs, memoryBytes: 4 << 20)
    let output = try OutputFolder(claiming: folder.file("out"), job: "sort", overwrites: true)
    let summary = try LocalRunner(planned, into: output, cancellation: JobCancellation())
      .run { _ in }
    #expect(summary.mapTasks > 400)
    #expect(summary.spilledBytes < 4 * summary.inputBytes)
    #expect(
      try shell(
        "cd '\(folder.path)' && sort text > sorted && cmp out/part-00000 sorted 2>&1") == [])
  }

  @Test("stages follow each other and leave only the last output")
  func chain() throws {
    let folder = try TemporaryFolder()
    let first = try configuration("wordcount", folder, ["b a b", "c b a"])
    var second = JobConfiguration(job: "sort", inputs: ["-"], output: folder.file("last"))
    second.partitions = 1
    let summaries = try MapReduce.run(chain: [first, second], jobs: jobs, logger: quiet)
    #expect(summaries.map(\.outputRecords) == [3, 3])
    #expect(try MapReduce.lines(of: folder.file("last")) == ["a\t2", "b\t3", "c\t1"])
    #expect(Files.entries(in: folder.path) == ["last", "text"])
  }

  @Test("a trace of all tasks is JSON")
  func trace() throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration("wordcount", folder, (0..<30_000).map { "\($0)" })
    configuration.trace = folder.file("trace.json")
    _ = try parts(configuration)
    let names = try shell(
      "python3 -c \"import json; print(len(json.load(open('\(folder.file("trace.json"))'))))\"")
    #expect(String(decoding: names, as: UTF8.self) == "7\n")
  }
}

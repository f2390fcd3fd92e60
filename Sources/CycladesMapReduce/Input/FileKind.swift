/// What a file is, by its first bytes.
enum FileKind: Equatable {
  case text
  case parquet
  case compressed(InputCoding)
  case archive(ArchiveFormat)
  /// UTF-16 or UTF-32, by its name in iconv.
  case wideText(String)
  /// An array of JSON objects, which only the jobs on tables take apart.
  case jsonArray
  /// A format that jobs cannot read, and how to convert it.
  case unreadable(String, recipe: String)

  enum ArchiveFormat { case zip, tar, xz }

  static let spreadsheetRecipe =
    "save it as CSV, or run: libreoffice --headless --convert-to csv FILE"

  init(_ head: [UInt8]) {
    func has(_ magic: some Sequence<UInt8>, at offset: Int = 0) -> Bool {
      head.dropFirst(offset).starts(with: magic)
    }
    let throughSpark = "convert it to CSV, or read it with Spark and 'mapreduce pipe'"
    if has([0x1F, 0x8B, 0x08]) || InputCoding.isZlib(head) {
      self = .compressed(.gzip)
    } else if has([0x28, 0xB5, 0x2F, 0xFD]) {
      self = .compressed(.zstd)
    } else if has([0x2A, 0x4D, 0x18], at: 1), head[0] >> 4 == 5 {
      // Both formats have skippable frames.
      var start = 0
      while has([0x2A, 0x4D, 0x18], at: start + 1) {
        start += 8 + head.dropFirst(start + 4).prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
      }
      self = .compressed(has([0x04, 0x22, 0x4D, 0x18], at: start) ? .lz4 : .zstd)
    } else if has("BZh".utf8), has("1AY&SY".utf8, at: 4) || has("\u{17}rE8P".utf8, at: 4) {
      self = .compressed(.bzip2)
    } else if has([0xFD, 0x37, 0x7A, 0x58, 0x5A, 0]) {
      self = .archive(.xz)
    } else if has([0x04, 0x22, 0x4D, 0x18]) || has([0x02, 0x21, 0x4C, 0x18]) {
      self = .compressed(.lz4)
    } else if has("PK".utf8), has([3, 4], at: 2) || has([5, 6], at: 2) || has([7, 8], at: 2) {
      self = .archive(.zip)
    } else if Self.isTar(head) {
      self = .archive(.tar)
    } else if has("PAR1\u{15}".utf8) {
      self = .parquet
    } else if has("PARE".utf8), head.prefix(8).contains(0) {
      self = .unreadable("an encrypted Parquet file", recipe: "decrypt it first")
    } else if has("%PDF-".utf8) {
      self = .unreadable("a PDF file", recipe: "extract its text with: pdftotext -layout FILE")
    } else if has([0xD0, 0xCF, 0x11, 0xE0, 0xA1, 0xB1]) {
      self = .unreadable("an Excel (xls) or other Office file", recipe: Self.spreadsheetRecipe)
    } else if has("SQLite format 3\0".utf8) {
      self = .unreadable(
        "an SQLite database", recipe: "export it with: sqlite3 -csv -header FILE 'select ...'")
    } else if has("Obj\u{1}".utf8) {
      self = .unreadable("an Avro file", recipe: throughSpark)
    } else if has("ORC".utf8), head.prefix(64).contains(0) {
      self = .unreadable("an ORC file", recipe: throughSpark)
    } else if has("SEQ\u{6}".utf8) {
      self = .unreadable("a Hadoop SequenceFile", recipe: throughSpark)
    } else if has("ARROW1\0".utf8) {
      self = .unreadable("an Arrow file", recipe: "convert it with pyarrow.csv.write_csv")
    } else if has([0x37, 0x7A, 0xBC, 0xAF, 0x27, 0x1C]) || has("Rar!\u{1A}\u{7}".utf8) {
      self = .unreadable("a 7z or RAR archive", recipe: "unpack it with: 7z x FILE")
    } else if has("sNaPpY".utf8, at: 4) || has([0x89, 0x4C, 0x5A, 0x4F, 0])
      || has("LZIP\u{1}".utf8) || has([0x5D, 0, 0]) && has([0xFF, 0xFF], at: 11)
      || has([0x1F, 0x9D, 0x90])
    {
      self = .unreadable(
        "compressed with Snappy, LZO, lzip, LZMA or compress", recipe: "decompress it first")
    } else {
      self = Self.wideEncoding(head).map(FileKind.wideText) ?? .text
    }
  }

  /// Old tar files have no magic number, but every header has a checksum.
  private static func isTar(_ head: [UInt8]) -> Bool {
    guard head.count >= 512, head[511] == 0 else { return false }
    let digits = String(decoding: head[148..<156].filter { $0 > 32 }, as: UTF8.self)
    let sum = (head[..<148] + head[156..<512]).reduce(8 * 32) { $0 + Int($1) }
    return Int(digits, radix: 8) == sum
  }

  /// What a byte order mark says. That of UTF-32LE begins with that of UTF-16LE.
  private static func wideEncoding(_ head: [UInt8]) -> String? {
    let marks: KeyValuePairs<String, [UInt8]> = [
      "UTF-32LE": [0xFF, 0xFE, 0, 0], "UTF-32BE": [0, 0, 0xFE, 0xFF], "UTF-16LE": [0xFF, 0xFE],
      "UTF-16BE": [0xFE, 0xFF],
    ]
    return marks.first { head.starts(with: $0.value) }?.key
  }
}

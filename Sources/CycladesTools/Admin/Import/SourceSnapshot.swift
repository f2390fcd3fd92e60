import CycladesMapReduce
import CycladesReplication
import CycladesStore
import FoundationEssentials

/// Reads the keys of a snapshot in order.
protocol KeyReader {
  /// How many bytes were read.
  var offset: Int { get }
  /// Complete once the last key was read.
  var metadata: RedisDump.Metadata { get }
  mutating func next() throws -> RedisDump.Key?
}

extension RedisDump: KeyReader {}

/// The keys of one server in a local file, which is read twice: to check them, and to write them.
struct SourceSnapshot {
  enum Format {
    case rdb
    case scan(RedisDump.Metadata)
  }

  /// The path or the server's address, for messages.
  let name: String
  let file: OpenFile
  let format: Format
  /// The hash slots that the server owns, if it is one of the masters of a cluster that is imported
  /// as a whole.
  var slots: Set<Int>?

  /// Calls `body` with a reader at the first key and the size of the file.
  ///
  /// - Parameter now: hash fields that expired by this time, in milliseconds since 1970, are
  ///   dropped.
  func read<Value>(
    now: UInt64, _ body: (inout any KeyReader, _ size: Int) async throws -> Value
  ) async throws -> Value {
    let size = try file.seekToEnd()
    try file.seek(to: 0)
    do {
      var reader: any KeyReader
      switch format {
      case .rdb: reader = try RedisDump(DumpReader { [file] in try file.bytes(upTo: $0) }, now: now)
      case .scan(let metadata): reader = KeyScan.Reader(file, metadata: metadata, now: now)
      }
      return try await body(&reader, max(size, 1))
    } catch let damage as DumpReader.Damage {
      switch damage.kind {
      case .appendOnlyFile: throw Self.appendOnly(name, damage.description)
      case .unsupported:
        throw CommandFailure(
          "\(name): \(damage). Import from the running server with --scan, which can leave out unsupported keys"
        )
      case .corrupt, .tooLarge:
        throw CommandFailure(
          "\(name): \(damage). Save a new dump, or check this one with redis-check-rdb")
      }
    }
  }
}

// MARK: Files

extension SourceSnapshot {
  /// Opens an RDB file; for any other kind of file, the error says what it is.
  init(path: String) throws {
    if let entries = try? FileManager.default.contentsOfDirectory(atPath: path) {
      throw Self.folder(path, entries)
    }
    guard var file = try? OpenFile(reading: path) else {
      let cause =
        FileManager.default.fileExists(atPath: path) ? "permission denied" : "no such file"
      throw CommandFailure(
        "cannot read \(path): \(cause). --from takes an RDB file or redis://HOST:PORT")
    }
    // A server can adopt the dump of its master as the base, which then has no mark.
    if path.hasSuffix(".base.rdb") { throw Self.appendOnly(path, "it is the base file") }
    if (try? file.seekToEnd()) == nil { file = try Self.copy(ofPipe: file) }
    try file.seek(to: 0)
    let head = try file.bytes(upTo: 8)
    guard !head.isEmpty else { throw CommandFailure("\(path) is empty") }
    if ["*", "#TS:"].contains(where: { head.starts(with: $0.utf8) }) {
      throw Self.appendOnly(path, "it holds commands")
    }
    if path.hasSuffix(".manifest") { throw Self.appendOnly(path, "it is the manifest") }
    if let format = Self.archives.first(where: { head.starts(with: $0.value) })?.key {
      throw CommandFailure("\(path) is compressed with \(format). Decompress it first")
    }
    self.init(name: path, file: file, format: .rdb)
  }

  private static let archives: [String: [UInt8]] = [
    "gzip": [0x1f, 0x8b], "zstd": [0x28, 0xb5, 0x2f, 0xfd], "xz": [0xfd, 0x37, 0x7a, 0x58],
    "bzip2": [0x42, 0x5a, 0x68], "zip": [0x50, 0x4b, 0x03, 0x04], "lz4": [0x04, 0x22, 0x4d, 0x18],
  ]

  private static func copy(ofPipe pipe: OpenFile) throws -> OpenFile {
    let copy = try TemporaryFile()
    while case let bytes = try pipe.bytes(upTo: 1 << 20), !bytes.isEmpty { try copy.append(bytes) }
    return copy.handle
  }

  private static func folder(_ path: String, _ entries: [String]) -> CommandFailure {
    if entries.contains(where: {
      $0.hasSuffix(".aof") || $0.hasSuffix(".manifest") || $0 == "appendonlydir"
    }) {
      return appendOnly(path, "it is the folder")
    }
    let example = entries.sorted().first { $0.hasSuffix(".rdb") } ?? "dump.rdb"
    return CommandFailure("\(path) is a folder. Specify an RDB file, such as \(path)/\(example)")
  }

  private static func appendOnly(_ path: String, _ evidence: String) -> CommandFailure {
    CommandFailure(
      "\(path) belongs to an append-only file (AOF), which cannot be imported: \(evidence). Import from the "
        + "running server with --from redis://HOST:PORT, or run SAVE there and import its dump.rdb")
  }
}

import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import CycladesTransport

/// An archive under a prefix on S3. A base passes through a temporary folder, as a backup does.
struct S3Archive: ArchiveStore {
  let name: String
  private let staging: String
  /// The objects and their sizes, if the archive is only read.
  private var listing: [String: Int]?

  init(_ backup: S3Backup) {
    name = backup.url
    staging = backup.localPath
  }

  /// `nil` if the prefix has no archive.
  init?(reading backup: S3Backup) throws {
    self.init(backup)
    listing = try S3Folder(name, for: .input).sizes()
    if listing?[ArchiveFormat.headerName] == nil { return nil }
  }

  private func bucket() throws -> S3Folder {
    try S3Folder(name, for: listing == nil ? .output : .input)
  }

  func create() {}

  func names(in chain: String?) throws -> [String] {
    let prefix = chain.map { $0 + "/" } ?? ""
    let paths =
      try listing?.keys.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
      ?? Array(S3Folder(chain.map { "\(name)/\($0)" } ?? name, for: .output).sizes().keys)
    return Set(paths.map { String($0.prefix { $0 != "/" }) }).sorted()
  }

  func read(_ path: String) throws -> [UInt8] { try bucket().contents(of: path) }
  func write(_ bytes: [UInt8], to path: String) throws { try bucket().put(path, bytes) }

  func makeFolder(for chain: String) throws -> BackupDirectory {
    // A copy that was given up may have left files.
    try? Files.removeTree(staging)
    return try BackupDirectory.make(staging)
  }

  func publish(_ files: [String], of chain: String) throws {
    let bucket = try bucket()
    for file in files {
      let local = try OpenFile(reading: "\(staging)/\(file)")
      try bucket.upload("\(chain)/\(file)") { try local.bytes(upTo: 1 << 20) }
    }
    try Files.removeTree(staging)
  }

  func remove(_ chain: String) throws {
    let bucket = try bucket()
    for file in ArchiveFormat.markers { try bucket.remove("\(chain)/\(file)") }
    for file in try names(in: chain) { try bucket.remove("\(chain)/\(file)") }
  }

  /// Copies files into a folder.
  func download(_ paths: [String], to folder: String, progress: (Double) -> Void) throws {
    let bucket = try bucket()
    for (index, path) in paths.enumerated() {
      progress(Double(index) / Double(paths.count))
      let file = try OpenFile(creating: "\(folder)/\(path)")
      try bucket.download(path, byteCount: listing?[path] ?? 0) { try file.write($0) }
    }
  }
}

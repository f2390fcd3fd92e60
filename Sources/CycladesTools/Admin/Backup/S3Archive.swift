import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import CycladesTransport

/// An archive under a prefix on S3. A base passes through a temporary folder, as a backup does.
struct S3Archive: ArchiveStore {
  let name: String
  private let staging: String
  private var role = MapReduceError.Code.output
  /// Of the objects in the chains that were listed for reading.
  private let sizes = Lock<[String: Int]>([:])

  init(_ backup: S3Backup) {
    name = backup.url
    staging = backup.localPath
  }

  /// `nil` if the prefix has no archive.
  init?(reading backup: S3Backup) throws {
    self.init(backup)
    role = .input
    guard try has(ArchiveFormat.headerName) else { return nil }
  }

  private func bucket() throws -> S3Folder { try S3Folder(name, for: role) }

  func create() {}

  func names(in chain: String?) throws -> [String] {
    guard let chain else { return try bucket().names() }
    let found = try S3Folder("\(name)/\(chain)", for: role).sizes()
    if role == .input {
      sizes.withLock { for (file, size) in found { $0["\(chain)/\(file)"] = size } }
    }
    return Array(found.keys)
  }

  func has(_ path: String) throws -> Bool { try bucket().has(path) }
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

  func remove(_ files: [String], of chain: String) throws {
    try bucket().remove(files.map { "\(chain)/\($0)" })
  }

  func removeFolder(of chain: String) {}

  /// Copies files into a folder.
  func download(_ paths: [String], to folder: String, progress: (Double) -> Void) throws {
    let bucket = try bucket()
    for (index, path) in paths.enumerated() {
      progress(Double(index) / Double(paths.count))
      let file = try OpenFile(creating: "\(folder)/\(path)")
      if let size = sizes.withLock({ $0[path] }) {
        try bucket.download(path, byteCount: size) { try file.write($0) }
      } else {
        try file.write(bucket.contents(of: path))
      }
    }
  }
}

import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import FoundationEssentials
import Glibc

/// A backup under a prefix on S3, with the files of a `BackupDirectory` as its objects.
///
/// It passes through a temporary folder. So a slow upload does not make the cluster hold its
/// snapshots, and a restore writes exactly the bytes that it has verified.
struct S3Backup: Sendable {
  let url: String
  private let staging: StagingFolder

  var localPath: String { staging.path + "/backup" }

  /// Returns `nil` for the path of a folder.
  init?(_ location: String) throws {
    guard let url = S3Folder.normalized(location) else {
      guard location.contains("://"), !FileManager.default.fileExists(atPath: location) else {
        return nil
      }
      throw CommandFailure("'\(location)' is not supported. Use a folder or s3://BUCKET/PREFIX")
    }
    self.url = url
    staging = try StagingFolder()
  }

  func removeLocalCopy() { staging.remove() }

  func checkEmpty() throws {
    guard try S3Folder(url, for: .output).sizes().isEmpty else { throw notEmpty }
  }

  private var notEmpty: CommandFailure {
    CommandFailure("\(url) is not empty. Choose a new prefix for the backup")
  }

  /// Uploads the manifest last, so that an interrupted upload is never taken for a backup.
  func upload(_ files: [String], manifest: String, byteCount: Int) throws {
    let remote = try S3Folder(url, for: .output)
    let progress = Transfer("uploaded", total: byteCount)
    let isWritten = try remote.whileClaimed {
      for name in files + [manifest] {
        let file = try OpenFile(reading: "\(localPath)/\(name)")
        try remote.upload(name) { progress.counting(try file.bytes(upTo: 1 << 20)) }
      }
    }
    guard isWritten else { throw notEmpty }
  }

  func download() throws -> BackupFolder {
    var folder = try BackupFolder.make(localPath)
    folder.directory.name = url
    let manifests = [BackupDirectory.serverManifest, BackupDirectory.appManifest]
    let remote = try S3Folder(url, for: .input)
    let sizes = try remote.sizes().filter { name, _ in
      manifests.contains(name) || name.hasPrefix("shard-") && Int(name.dropFirst(6)) != nil
    }
    guard sizes.keys.contains(where: manifests.contains) else { return folder }
    let progress = Transfer("downloaded", total: sizes.values.reduce(0, +))
    for (name, size) in sizes {
      let file = try OpenFile(creating: "\(localPath)/\(name)")
      try remote.download(name, byteCount: size) { try file.write(progress.counting($0)) }
    }
    return folder
  }

  /// Shows the progress of an upload or download.
  private final class Transfer {
    private let terminal = Terminal(descriptor: STDERR_FILENO)
    private let verb: String
    private let total: Int
    private var done = 0

    init(_ verb: String, total: Int) { (self.verb, self.total) = (verb, max(total, 1)) }

    deinit { terminal.clear() }

    func counting(_ bytes: [UInt8]) -> [UInt8] {
      done = min(total, done + bytes.count)
      terminal.progress(Double(done) / Double(total), "\((done >> 20).grouped) MiB \(verb)")
      return bytes
    }
  }
}

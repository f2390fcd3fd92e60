import ArgumentParser
import CycladesJobs
import CycladesStatus
import CycladesStore
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Glibc
import Logging

/// `cyclades backup`: backs up a running cluster into a folder.
package struct BackupCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup",
    abstract: "Back up all keys and functions of a running cluster into a folder or S3.",
    discussion: """
      The backup is a point-in-time snapshot that includes every write acknowledged before it. \
      The cluster keeps serving while it is read. With several shards, writes pause for a few \
      milliseconds when the snapshot is taken, and every running node must be reachable.

      Use 'cyclades restore' to load the backup into a new cluster of any size.

      With --app, it backs up a Swift app, which restores the backup with `restoringFrom`. \
      With --follow too, it archives the app's actors until it is interrupted, so that \
      `ActorCluster.makeBackup` can restore any second.
      """)

  @Option(
    help: ArgumentHelp("The address of any node (plain or cluster port).", valueName: "host:port"))
  var connect: String

  @Option(
    help: ArgumentHelp(
      "A new or empty folder, or s3://BUCKET/PREFIX, which needs room for the backup in $TMPDIR.",
      valueName: "dir")
  )
  var output: String

  @Flag(
    help: """
      Snapshot each shard separately, at different times. Writes never pause, and only the shard \
      leaders must be reachable.
      """)
  var shardByShard = false

  @OptionGroup var app: AppConnection

  @Flag(help: "Keep a continuous archive of an app's actors. --output may have an earlier one.")
  var follow = false

  @Option(help: ArgumentHelp("How far back --follow keeps times. (default: 30)", valueName: "days"))
  var keepDays: Double?

  @Flag(help: "Print the result as JSON.")
  var json = false

  private struct Report: Encodable {
    let cluster: String
    let shards: Int
    let keys: Int
    let bytes: Int
  }

  func validate() throws {
    if follow, app.app == nil { throw ValidationError("--follow is for the actors of an --app") }
    if let keepDays, !follow || !(0.0001...100_000).contains(keepDays) {
      throw ValidationError("--keep-days needs --follow, and a number from 0.0001 to 100000")
    }
    if shardByShard, app.app != nil {
      throw ValidationError("--shard-by-shard is not for apps, whose backups need only the leaders")
    }
  }

  func run() async throws {
    if let link = try await app.open(connect) {
      return try await follow ? archiveApp(through: link) : backUpApp(through: link)
    }
    let time = Stopwatch()
    let address = try parsed(connect, "connect")
    let cluster = try await ShardExport(through: address)
    let remote = try S3Backup(output)
    defer { remote?.removeLocalCopy() }
    try remote?.checkEmpty()
    let folder = try BackupFolder.make(remote?.localPath ?? output)
    onInterruption { number in
      remote?.removeLocalCopy()
      folder.discard()
      _exit(128 + number)
    }
    let (manifest, keys): (BackupFolder.Manifest, Int)
    do {
      (manifest, keys) = try await copy(cluster, to: folder)
      try folder.finish(manifest)
    } catch {
      folder.discard()
      if error is CopyUnavailable, !shardByShard, cluster.report.shards.count > 1 {
        throw CommandFailure("\(error). Try --shard-by-shard, which needs only the shard leaders")
      }
      throw writeFailure(error, output)
    }
    let bytes = manifest.shards.reduce(0) { $0 + $1.bytes }
    try remote?.upload(
      manifest.shards.map(\.file), manifest: BackupFolder.manifestName, byteCount: bytes)
    let report = Report(
      cluster: manifest.cluster, shards: manifest.shards.count, keys: keys, bytes: bytes)
    if json { return print(try JSON.encode(report)) }
    print(
      "Backed up \(keys.grouped) keys of \(manifest.shards.count) shards (\(bytes.grouped) "
        + "bytes) to \(output) in \(time.text).")
  }

  /// Copies all shards and shows progress. Returns the manifest and the number of keys.
  private func copy(
    _ cluster: ShardExport, to folder: BackupFolder
  ) async throws -> (BackupFolder.Manifest, Int) {
    let logger = Logger(label: "backup") { _ in SwiftLogNoOpLogHandler() }
    return try await withReactors(logger: logger) { reactors in
      let terminal = Terminal(descriptor: STDERR_FILENO)
      defer { terminal.clear() }
      var manifest = BackupFolder.Manifest(
        cluster: cluster.report.cluster, version: ServerVersion.cyclades, finishedAt: 0, shards: [],
        functions: try await cluster.functions(on: reactors.next()).map { Data($0) })
      var files = BackupFiles(in: folder)
      let copies = try await cluster.copy(
        isConsistent: !shardByShard, on: reactors.next(),
        waiting: { terminal.progress(nil, "waiting for the cluster: \($0)") },
        { event, slotCount in
          try files.handle(event)
          terminal.progress(
            shardByShard ? Double(slotCount) / Double(KeySlot.count) : nil,
            "\((files.byteCount >> 20).grouped) MiB copied")
        })
      files.list(copies, in: &manifest)
      manifest.finishedAt = Int(Date().timeIntervalSince1970)
      return (manifest, copies.reduce(0) { $0 + $1.keyCount })
    }
  }
}

/// Turns a Foundation write error into a message that names the path; returns other errors
/// unchanged.
package func writeFailure(_ error: any Error, _ path: String) -> any Error {
  let isFull = (error as? CocoaError)?.code == .fileWriteOutOfSpace
  guard let cause = isFull ? "the disk is full" : fileErrorText(error) else { return error }
  return CommandFailure("cannot write to \(path): \(cause)")
}

import CycladesMapReduce
import CycladesOperations
import CycladesReplication
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Glibc

/// What `backup`, `restore` and `export` print about the backup of an app.
struct AppBackupReport: Encodable {
  let cluster: String
  let id: String
  /// The instant of the cut.
  let time: String
  let appVersion: Int
  let shards: Int
  let bytes: Int
  /// By file of an export.
  var rows: [String: Int]?

  init(_ manifest: AppBackup.Manifest) {
    cluster = manifest.cut.cluster
    id = String(manifest.id, radix: 16)
    time = isoTime(milliseconds: manifest.cut.time)
    appVersion = manifest.cut.appVersion
    shards = manifest.shards.count
    bytes = manifest.byteCount
  }

  var text: String {
    "cluster \"\(cluster)\" as of \(time) (\(shards) shard\(shards == 1 ? "" : "s"), "
      + "\(bytes.grouped) bytes)"
  }
}

extension BackupCommand {
  /// `cyclades backup --app`.
  func backUpApp(through link: ClientLink) async throws {
    let time = Stopwatch()
    let remote = try S3Backup(output)
    defer { remote?.removeLocalCopy() }
    try remote?.checkEmpty()
    let claimed = Lock<BackupDirectory?>(nil)
    onInterruption { number in
      remote?.removeLocalCopy()
      claimed.withLock { $0 }?.discard()
      _exit(128 + number)
    }
    // Progress is reported by one task at a time.
    let terminal = Confined(Terminal(descriptor: STDERR_FILENO))
    defer { terminal.value.clear() }
    let manifest = try await BackupCoordinator(link).backUp(to: remote?.localPath ?? output) {
      directory in
      claimed.withLock { $0 = directory }
    } progress: { shards, bytes in
      terminal.value.progress(
        Double(shards) / Double(link.groupCount), "\((bytes >> 20).grouped) MiB copied")
    }
    terminal.value.clear()
    try remote?.upload(
      manifest.shards.indices.map(BackupDirectory.fileName), manifest: BackupDirectory.appManifest,
      byteCount: manifest.byteCount)
    let report = AppBackupReport(manifest)
    print(json ? try JSON.encode(report) : "Backed up \(report.text) to \(output) in \(time.text).")
  }
}

extension RestoreCommand {
  /// Verifies the backup of an app and, with `--output`, copies it there.
  func fetchApp(_ source: BackupDirectory, to target: BackupDirectory?) throws {
    let backup = try AppBackup(source)
    guard check || target != nil, input.count == 1 else {
      throw CommandFailure(
        "\(source.name) is the backup of a Swift app, which restores it with `restoringFrom`. Give "
          + "it alone, with --check, or with --output for a local copy")
    }
    let terminal = Terminal(descriptor: STDERR_FILENO)
    defer { terminal.clear() }
    for shard in backup.shards {
      terminal.progress(Double(shard) / Double(backup.shards.count), "verifying the backup")
      let copy = try target.map { try BackupDirectory.Writer(shard: shard, in: $0) }
      try backup.forEachPart(of: shard) { try copy?.add($0) }
      _ = try copy?.finish()
    }
    let manifest = BackupDirectory.appManifest
    try target?.finish(manifest, with: Files.contents(of: "\(source.path)/\(manifest)"))
    terminal.clear()
    print("\(target?.name ?? source.name): verified, \(AppBackupReport(backup.manifest).text)")
  }
}

import CycladesMapReduce
import ArgumentParser
import CycladesClient
import CycladesOperations
import CycladesReplication
import CycladesStore
import CycladesTransport
import FoundationEssentials
import Glibc

/// `cyclades restore`: writes a backup into an empty cluster, or prints it as Redis commands.
package struct RestoreCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore",
    abstract: "Restore a backup into an empty cluster of any size.",
    discussion: """
      The whole backup is verified before anything is written. Keys keep their expiry times, so \
      keys that have expired since the backup are not restored.

      To restore into Redis, pipe the output of --commands into 'redis-cli --pipe'.
      """)

  @Option(
    help: ArgumentHelp("The address of any node of the target cluster.", valueName: "host:port"))
  var connect: String?

  @OptionGroup var secret: CommandSecret

  @Option(
    help: ArgumentHelp(
      """
      The folder or s3://BUCKET/PREFIX written by 'cyclades backup'. \
      Or repeat the option for each folder written by \
      'cyclades recover --export': each hash slot is then taken from the most up-to-date replica.
      """, valueName: "dir"))
  var input: [String]

  @Flag(help: "Only verify the backup, or an archive and list its times. Needs no cluster.")
  var check = false

  @Flag(help: "Print the backup as Redis commands, for 'redis-cli --pipe'.")
  var commands = false

  @Flag(help: "Accept exports that lack some hash slots, and restore the others.")
  var allowPartial = false

  @Option(
    help: ArgumentHelp(
      "Verify the backup of a Swift app and copy it into this new folder, for `restoringFrom`.",
      valueName: "dir"))
  var output: String?

  @Option(
    help: ArgumentHelp(
      "With the archive of an app and --output: copy what this time needs, and not the latest.",
      valueName: "time"))
  var at: String?

  func validate() throws {
    if at != nil, output == nil { throw ValidationError("--at needs --output") }
    if let output, output.contains("://") || connect != nil || check || commands {
      throw ValidationError("--output is a folder, and excludes --connect, --commands and --check")
    }
    guard [connect != nil, check, commands, output != nil].count(where: { $0 }) == 1 else {
      throw ValidationError("specify exactly one of --connect, --commands and --check")
    }
    guard !input.isEmpty else { throw ValidationError("--input is required") }
  }

  func run() async throws {
    let time = Stopwatch()
    let remotes = try input.map(S3Backup.init)
    defer { for remote in remotes { remote?.removeLocalCopy() } }
    let target = try output.map(BackupDirectory.make)
    defer { target?.discard() }
    if target != nil || remotes.contains(where: { $0 != nil }) {
      onInterruption { number in
        target?.discard()
        for remote in remotes { remote?.removeLocalCopy() }
        _exit(128 + number)
      }
    }
    if try fetchArchive(remotes[0], to: target) { return }
    if at != nil { throw CommandFailure("--at is for an archive, which \(input[0]) is not") }
    let folders = try zip(remotes, input).map { try $0?.download() ?? BackupFolder(path: $1) }
    if try target != nil || folders[0].directory.has(BackupDirectory.appManifest) {
      return try fetchApp(folders[0].directory, to: target)
    }
    let backup = try BackupSet(folders)
    try checkSlots(of: backup)
    let terminal = Terminal(descriptor: STDERR_FILENO)
    defer { terminal.clear() }
    var keys = 0
    for (index, copy) in backup.copies.enumerated() {
      terminal.progress(Double(index) / Double(backup.copies.count), "verifying the backup")
      keys += try copy.verifiedKeyCount(backup.cluster)
    }
    terminal.clear()
    if commands { return try Self.printCommands(backup) }
    guard let connect else {
      return print(
        "\(input.joined(separator: ", ")): verified, \(keys.grouped) keys in "
          + "\(backup.copies.count) shards"
      )
    }
    let count = try await TargetCluster.with(connect) { cluster in
      let count: Int
      let shortfall: String?
      do {
        (count, shortfall) = try await Self.write(backup, keys: keys, to: cluster, terminal)
      } catch {
        throw CommandFailure("\(error). The restore is incomplete: run FLUSHALL and restore again")
      }
      if let shortfall {
        terminal.clear()
        guard allowPartial else {
          throw CommandFailure(
            "\(shortfall). The restore is incomplete: raise --max-memory, run FLUSHALL and restore again"
          )
        }
        terminal.line("warning: \(shortfall)")
      }
      return count
    }
    terminal.clear()
    print("Restored \(count.grouped) keys in \(time.text).")
  }

  /// Returns the number of keys written, and what the cluster has not kept of them.
  private static func write(
    _ backup: BackupSet, keys: Int, to cluster: TargetCluster, _ terminal: Terminal
  ) async throws -> (count: Int, shortfall: String?) {
    var (count, begun) = (0, 0)
    var written = WrittenKeys()
    if let functions = backup.functions {
      var dialogue = try await cluster.dialogue()
      _ = try await dialogue.ask(restoring(functions), within: .seconds(30))
    }
    for copy in backup.copies {
      // Streamed, because the commands for all keys take several times the memory of the keys.
      let batches = BackgroundProducer<KeyBatch> { pass in
        var batch = KeyBatch()
        try copy.forEachKey(backup.cluster) { commands in
          batch.add(commands)
          guard batch.isFull else { return }
          pass(batch)
          batch = KeyBatch()
        }
        if batch.keyCount > 0 { pass(batch) }
      }
      count += try await cluster.write {
        let batch = try batches.take()
        if let batch { written.add(batch) }
        begun += batch?.keyCount ?? 0
        terminal.progress(Double(begun) / Double(max(keys, 1)), "\(begun.grouped) keys")
        return batch
      }
    }
    return (count, try await written.shortfall(in: cluster))
  }

  private func checkSlots(of backup: BackupSet) throws {
    if backup.missing.isEmpty { return }
    let ranges = backup.missing.map { "\($0.lowerBound) to \($0.upperBound)" }
    let gap = "no input has hash slots \(ranges.joined(separator: ", "))"
    guard allowPartial else {
      throw CommandFailure(
        "\(gap). Add other nodes' exports with --input, or use --allow-partial to go on without "
          + "the keys of those slots. Nothing was written")
    }
    writeAll("left out: some keys, because \(gap)\n", to: STDERR_FILENO)
  }

  private static func restoring(_ functions: Data) -> [[UInt8]] {
    [Array("FUNCTION".utf8), Array("RESTORE".utf8), Array(functions), Array("REPLACE".utf8)]
  }

  private static func printCommands(_ backup: BackupSet) throws {
    let output = OpenFile.standardOutput
    if let functions = backup.functions {
      try output.write(RequestEncoding.request(restoring(functions)))
    }
    var selected = 0
    for copy in backup.copies {
      var bytes: [UInt8] = []
      try copy.forEachKey(backup.cluster) { commands in
        let kept = commands[0][1]
        let (database, name) = (KeyName.database(of: kept), KeyName.own(kept))
        if database != selected {
          selected = database
          let words = ["SELECT", "\(database)"].map { Array($0.utf8) }
          bytes.append(contentsOf: RequestEncoding.request(words))
        }
        for command in commands {
          // The key is the first argument, or follows a subcommand.
          let words = command.enumerated().map { $0 < 3 && $1 == kept ? name : $1 }
          bytes.append(contentsOf: RequestEncoding.request(words))
        }
        guard bytes.count > 1 << 20 else { return }
        try output.write(bytes)
        bytes.removeAll(keepingCapacity: true)
      }
      try output.write(bytes)
    }
  }
}

import ArgumentParser
import CycladesActors
import CycladesOperations
import CycladesReplication
import CycladesSupport
import FoundationEssentials
import Glibc

/// `cyclades actor`: looks at the actors of a Swift app without its code.
package struct ActorCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "actor", abstract: "Look at one actor of a Swift app.", subcommands: [Show.self])

  struct Show: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "show",
      abstract: "Show the state, timers and mailbox of an actor, live or from a backup.",
      discussion: """
        It waits for no method, so it works on an actor that is stuck. The state is shown as it is \
        stored, without the app's migrations. A date in it counts the seconds since 2001.
        """)

    @OptionGroup var app: AppConnection

    @Option(help: ArgumentHelp("With --app: the peer address of any node.", valueName: "host:port"))
    var connect: String?

    @Option(
      help: ArgumentHelp(
        "The folder of a backup or an archive, or s3://BUCKET/PREFIX of a backup.", valueName: "dir"
      ))
    var input: String?

    @Option(
      help: ArgumentHelp(
        "For an archive: a time such as 2027-01-03T14:05:00Z. (default: the latest)",
        valueName: "time"))
    var at: String?

    @Flag(help: "Print one line of JSON.")
    var json = false

    @Argument(help: "The name of the actor's type.")
    var type: String

    @Argument(help: "The actor's key. If it begins with '-', put '--' before the type.")
    var key: String

    func validate() throws {
      guard (input != nil) != (app.app != nil), (app.app != nil) == (connect != nil) else {
        throw ValidationError("give either --app and --connect, or --input")
      }
      if at != nil, input == nil { throw ValidationError("--at needs an archive as --input") }
    }

    func run() async throws {
      let found: StoredActor?
      var advice = "Check both"
      if let connect, let cluster = try await app.openActors(connect) {
        found = try await cluster.storedActor(type: type, key: key)
        if found == nil, let types = try? await cluster.status().actors?.countByType,
          types[type] == nil
        {
          advice = "The stored types are \(types.keys.sorted())"
        }
        await cluster.stop()
      } else {
        found = try await read(input ?? "")
      }
      guard let found else {
        throw CommandFailure(
          "no actor of the type \(type.debugDescription) has the key \(key.debugDescription). \(advice)"
            .escapingControls)
      }
      let report = try ActorReport(found, hasIDs: input == nil)
      print(json ? report.json : report.text)
    }

    private func read(_ input: String) async throws -> StoredActor? {
      let remote = try S3Backup(input)
      defer { remote?.removeLocalCopy() }
      // `exit` also removes the copy of an archive.
      onInterruption { number in
        remote?.removeLocalCopy()
        Glibc.exit(128 + number)
      }
      let directory = try remote?.download().directory ?? BackupDirectory(path: input)
      guard try directory.has(BackupDirectory.archiveHeader) else {
        let backup = try AppBackup(directory)
        guard at == nil else {
          throw CommandFailure("\(input) is a backup, which has one time. Remove --at")
        }
        try backup.check(isOfActors: true, appVersion: .max)
        return try StoredActor(type: type, key: key, in: backup)
      }
      let time = try at.map {
        Date(timeIntervalSince1970: Double(try RestoreCommand.milliseconds($0)) / 1000)
      }
      let terminal = Confined(Terminal(descriptor: STDERR_FILENO))
      defer { terminal.value.clear() }
      let copy = try await ActorBackup(archive: input, at: time, actors: []) {
        terminal.value.progress(
          Double($0.completedShards) / Double($0.shardCount), "replaying the archive")
      }
      return try withExtendedLifetime(copy) {
        try StoredActor(type: type, key: key, in: copy.backup)
      }
    }
  }
}

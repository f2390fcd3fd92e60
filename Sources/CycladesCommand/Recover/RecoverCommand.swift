import CycladesTools
import ArgumentParser
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTransport
import Glibc
import Logging

/// `cyclades recover`: continues from one node's data after a quorum is permanently lost.
struct RecoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "recover",
    abstract: "Recover from one node's data after a quorum is lost for good. May lose writes.",
    discussion: """
      Run this on the data folder of a stopped node, with the settings that 'cyclades serve' \
      used. Without --accept-loss it only reports the state of each shard.

      With --lost IDS and --accept-loss CLUSTER, this node becomes the only member of every \
      shard that has lost its quorum. Acknowledged writes that never reached this node are lost. \
      The lost nodes must never be restarted with their old data: their IDs are refused from then \
      on. Afterwards, start this node, add nodes with new IDs ('cyclades serve --join'), and \
      drain and remove the lost ones ('cyclades nodes').

      Omit --lost to recover a single-node cluster whose data folder is partly corrupt.

      If several nodes survive, stop them all and run this on each, with the same --lost. If the \
      cluster map has lost its quorum too, or a shard has no surviving replica, run --export on \
      each instead, and restore all exports into a new cluster: cyclades restore --input A --input B.
      """)

  @OptionGroup var settings: ServeSettings

  @Option(
    help: ArgumentHelp("Read settings from this file, as 'cyclades serve' does.", valueName: "file")
  )
  var config: String?

  @Option(
    help: ArgumentHelp(
      "The IDs of the nodes that are permanently lost, such as 2,3.", valueName: "ids"))
  var lost: String?

  @Option(
    help: ArgumentHelp(
      """
      Perform the recovery. Pass the cluster name to confirm that acknowledged writes may be lost.
      """,
      valueName: "cluster"))
  var acceptLoss: String?

  @Option(
    help: ArgumentHelp(
      "Export this node's shards to a new folder for 'cyclades restore', and change nothing.",
      valueName: "dir"))
  var export: String?

  func validate() throws {
    guard export == nil || lost == nil && acceptLoss == nil else {
      throw ValidationError("--export cannot be combined with --lost or --accept-loss")
    }
  }

  func run() throws {
    let source = try SettingsSource(flags: settings, config: config)
    do { try recover(source.settings) } catch { throw source.locating(error) }
  }

  private func recover(_ settings: ServeSettings) throws {
    var settings = settings
    if let data = settings.node.data { try FolderKind.server.check(data) }
    // No socket is opened; the addresses only satisfy validation.
    settings.node.listen = settings.node.listen ?? "127.0.0.1:0"
    settings.node.plain = settings.node.plain ?? "127.0.0.1:0"
    let configuration =
      if settings.membership.join != nil, let data = settings.node.data {
        try settings.serverConfiguration(joining: JoinedCluster(savedIn: data))
      } else {
        try settings.serverConfiguration()
      }
    if let acceptLoss, acceptLoss != configuration.cluster {
      throw ValidationError(
        "--accept-loss: the cluster name is '\(configuration.cluster)', not '\(acceptLoss)'")
    }
    let lost = lost ?? ""
    let nodes = try lost.split(separator: ",").map { text in
      guard let number = UInt32(text) else {
        throw ValidationError("--lost: '\(text)' is not a node ID. Use a list such as 2,3")
      }
      return NodeID(rawValue: number)
    }
    var logger = Logger(label: "cyclades", factory: StreamLogHandler.standardError(label:))
    logger.logLevel = try settings.parsedLogLevel()
    // An export changes nothing here, and must be written with the caller's permissions.
    if export == nil { try becomeOwner(of: configuration.directory, logger) }
    var loss: [QuorumLoss]
    do {
      loss =
        export == nil
        ? try StoreServer.quorumLoss(of: configuration, lost: Set(nodes), logger: logger)
        : try StoreServer.quorumLoss(of: configuration, lost: Set(nodes), logger: logger) { _ in
          true
        }
    } catch let error as ReplicationError where error.code == .folderBusy {
      throw CommandFailure(
        "the data folder \(configuration.directory) is in use by node \(configuration.node) "
          + "or another command. Stop that process first")
    }
    if let export {
      let copy = FolderExport(folders: loss, configuration: configuration)
      return try Self.describe(copy.write(to: export), in: export)
    }
    let report = RecoveryReport(loss, of: configuration, lost: Set(nodes))
    print(report.groupLines.joined(separator: "\n"))
    if let obstacle = report.obstacle { throw CommandFailure("nothing was changed. \(obstacle)") }
    guard acceptLoss != nil else { throw CommandFailure("nothing was changed. \(report.warning)") }
    if report.recoversAnyGroup {
      try QuorumLoss.recover(&loss)
    } else {
      for folder in loss { try folder.fenceLostNodes() }
    }
    print("\n" + report.outcome)
  }

  private static func describe(_ manifest: BackupFolder.Manifest, in folder: String) {
    let keys = manifest.shards.reduce(0) { $0 + $1.keys }
    let list = manifest.shards.map { String($0.shard) }.joined(separator: ", ")
    print(
      "Exported \(keys.grouped) keys of shards \(list) to \(folder). Other nodes may have "
        + "newer data, so restore the exports of all nodes together: cyclades restore --input "
        + "\(folder) --input ...")
  }
}

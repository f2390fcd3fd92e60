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
    abstract: "Go on with what one node has, when too many are lost for good. May lose writes.",
    discussion: """
      Works on the data folder of a node that is stopped, with the settings that 'cyclades serve' was \
      started with. It says what the folder has of each shard; with --accept-loss CLUSTER it makes this \
      node the only member of every shard that has lost its quorum. Whatever a majority acknowledged \
      and this node never got is lost then. The lost nodes must never come back as they were: their \
      numbers are refused from then on. Start this node again, join others under new numbers \
      ('cyclades serve --join'), and drain and remove the lost ones ('cyclades nodes').

      Without --lost it is for a node that is the only one, and cannot read all of its folder.

      When shards are left on several nodes that no single one has, copy what each folder has with \
      --export, and put all copies into a new cluster: cyclades restore --input A --input B.
      """)

  @OptionGroup var settings: ServeSettings

  @Option(help: "Read settings from this file, as 'cyclades serve' does.")
  var config: String?

  @Option(help: ArgumentHelp("The nodes that will not come back: 2,3", valueName: "nodes"))
  var lost: String?

  @Option(
    help: ArgumentHelp(
      "Do it. The cluster's name, as a sign that the loss of acknowledged writes is accepted.",
      valueName: "cluster"))
  var acceptLoss: String?

  @Option(
    help: ArgumentHelp(
      "Only copy what this folder has of each shard into a new one, for 'cyclades restore'.",
      valueName: "folder"))
  var export: String?

  func validate() throws {
    guard export == nil || lost == nil && acceptLoss == nil else {
      throw ValidationError("recover takes either --lost and --accept-loss, or --export")
    }
  }

  func run() throws {
    let source = try SettingsSource(flags: settings, config: config)
    do { try recover(source.settings) } catch { throw source.locating(error) }
  }

  private func recover(_ settings: ServeSettings) throws {
    var settings = settings
    // No socket is opened; the addresses only satisfy validation.
    settings.listen = settings.listen ?? "127.0.0.1:0"
    settings.plain = settings.plain ?? "127.0.0.1:0"
    let configuration =
      if settings.join != nil, let data = settings.data {
        try settings.serverConfiguration(joining: JoinedCluster(savedIn: data))
      } else {
        try settings.serverConfiguration()
      }
    if let acceptLoss, acceptLoss != configuration.cluster {
      throw ValidationError(
        "--accept-loss: the cluster is '\(configuration.cluster)', not '\(acceptLoss)'")
    }
    let lost = lost ?? ""
    let nodes = try lost.split(separator: ",").map { text in
      guard let number = UInt32(text) else {
        throw ValidationError("--lost: '\(text)' is no node's number")
      }
      return NodeID(rawValue: number)
    }
    var logger = Logger(label: "cyclades", factory: StreamLogHandler.standardError(label:))
    logger.logLevel = try settings.parsedLogLevel()
    // An export changes nothing here, and must be written with the caller's permissions.
    if export == nil { try becomeOwner(of: configuration.directory, logger) }
    var loss: [QuorumLoss]
    do {
      loss = try StoreServer.quorumLoss(of: configuration, lost: Set(nodes), logger: logger)
    } catch let error as ReplicationError where error.code == .folderBusy {
      throw CommandFailure(
        "node \(configuration.node) runs, or another command works in \(configuration.directory): stop it "
          + "first")
    }
    if let export {
      let copy = FolderExport(folders: loss, configuration: configuration)
      return try Self.describe(copy.write(to: export), in: export)
    }
    for group in loss.flatMap(\.groups).sorted(by: { $0.id < $1.id }) {
      print(Self.describe(group, shards: configuration.shardGroups))
    }
    if loss.contains(where: { $0.groups.contains { $0.fate == .hasQuorum } }) {
      print(
        "\nA node that began with an empty folder since may have no vote: name it in --lost, too.")
    }
    let node = configuration.node
    guard !nodes.isEmpty || loss.contains(where: { $0.groups.contains { $0.fate == .goesOn } })
    else {
      throw CommandFailure("nothing was changed: say with --lost which nodes will not come back")
    }
    guard acceptLoss != nil else {
      throw CommandFailure(
        "nothing was changed. WRITES THAT WERE ACKNOWLEDGED MAY BE LOST if node \(node) goes on alone: "
          + (nodes.isEmpty
            ? "what it cannot read, and all that came behind it. If nothing else helps, say "
            : "whatever nodes \(lost) decided and it never got. If they are lost for good, say ")
          + "--accept-loss \(configuration.cluster)")
    }
    try QuorumLoss.recover(&loss)
    if nodes.isEmpty {
      return print(
        "\nWARNING: node \(node) goes on with what it could read. Acknowledged writes are lost.")
    }
    print(
      """

      WARNING: node \(node) goes on alone with what it has. Writes that were acknowledged may be lost,
      and nobody can say which. Nodes \(lost) are refused from now on, whatever they have: never start
      them again with their old folders. Start node \(node), join others under new numbers, and remove
      the lost ones: cyclades nodes drain, then cyclades nodes remove.
      """)
  }

  private static func describe(_ manifest: BackupFolder.Manifest, in folder: String) {
    let keys = manifest.shards.reduce(0) { $0 + $1.keys }
    let list = manifest.shards.map { String($0.shard) }.joined(separator: ", ")
    print(
      """
      \(keys.grouped) keys of shards \(list) are in \(folder), as far as this node had them: others may have more. \
      Restore the copies of all nodes together: cyclades restore --input \(folder) --input ...
      """)
  }

  private static func describe(_ group: QuorumLoss.GroupReport, shards: Int) -> String {
    let name = group.id == UInt32(shards) ? "cluster map" : "shard \(group.id)"
    let fate =
      switch group.fate {
      case .absent: "not held here"
      case .hasQuorum: "has a quorum without the lost nodes: left as it is"
      case .goesOn: "has lost its quorum: can go on with what is here"
      case .isAlone: "this node is its only member already"
      case .isLost: "damaged: this node has no state of it"
      case .hasOtherSurvivors(let others):
        "has lost its quorum; nodes \(others.map(\.description).joined(separator: ", ")) survive, too"
      }
    // A node does not know the members of a group that it does not hold.
    if group.fate == .absent { return "\(name): \(fate)" }
    let damage = group.unreadable > 0 ? ", \(group.unreadable) slots unreadable" : ""
    return "\(name): members \(group.membership), slots through \(group.last), known to be decided "
      + "through \(group.commit)\(damage); \(fate)"
  }
}

import CycladesReplication
import CycladesServer
import CycladesTransport
import FoundationEssentials

/// The settings that a data folder was made with and goes with for good, as somebody would type them: for whoever
/// starts its node with others.
struct FolderSettings {
  private static let fileName = "settings"

  let text: String

  init(_ configuration: StoreServerConfiguration) {
    let founders = configuration.founders.map { founder in
      let address = configuration.peerNames[founder] ?? configuration.peers[founder]?.description
      return "\(founder)=\(address ?? "HOST:PORT")"
    }
    text =
      "--peers \(founders.joined(separator: ",")) --shards \(configuration.shards) "
      + "--spare-shards \(configuration.shardGroups - configuration.shards)"
  }

  /// Notes them beside the data. Not before the node has started: it takes no folder that is not empty and not its
  /// own. Without the note only an explanation is missing.
  func save(in folder: String) {
    try? Files.replace("\(folder)/\(Self.fileName)", in: folder, with: Array(text.utf8))
  }

  /// What to start a node with whose folder was made for other settings; `nil` when that was not noted.
  static func advice(for configuration: StoreServerConfiguration) -> String? {
    let folder = configuration.directory
    if !configuration.isJoining, (try? JoinedCluster(savedIn: folder)) != nil {
      return "It has joined a cluster: start it with --join, and without --peers of other nodes"
    }
    return FileManager.default.contents(atPath: "\(folder)/\(fileName)").map {
      "These were: \(String(decoding: $0, as: UTF8.self)). More nodes are started with --join"
    }
  }
}

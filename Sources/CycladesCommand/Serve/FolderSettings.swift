import CycladesReplication
import CycladesServer
import CycladesTransport
import FoundationEssentials

/// The settings that are fixed when a data folder is created, as command line flags. They are shown
/// to an operator who starts the node with different ones.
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

  /// Saves the settings in the data folder. Call it only after the node has started, because a node
  /// refuses a non-empty folder that is not its own. A failure only costs the advice.
  func save(in folder: String) {
    try? Files.replace("\(folder)/\(Self.fileName)", in: folder, with: Array(text.utf8))
  }

  /// Explains how to start a node whose folder was created with other settings; `nil` if they were
  /// not saved.
  static func advice(for configuration: StoreServerConfiguration) -> String? {
    let folder = configuration.directory
    if !configuration.isJoining, (try? JoinedCluster(savedIn: folder)) != nil {
      return
        "This node joined its cluster: start it with --join, and list no other nodes in --peers"
    }
    return FileManager.default.contents(atPath: "\(folder)/\(fileName)").map {
      "The folder was created with: \(String(decoding: $0, as: UTF8.self)). To add a node to "
        + "the cluster, start that node with --join"
    }
  }
}

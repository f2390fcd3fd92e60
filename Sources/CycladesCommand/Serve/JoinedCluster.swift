import CycladesSupport
import CycladesTools
import CycladesReplication
import CycladesServer
import FoundationEssentials

/// What a node needs to know about the cluster that it joined.
///
/// It is saved in the data folder: after a full shutdown there is no node to ask, and the founding
/// nodes may have left.
struct JoinedCluster: Codable, Equatable {
  var name: String
  var founders: [UInt32]
  var shards: Int
  var spareShards: Int
  /// The other nodes, each as `NUMBER=HOST:PORT`.
  var peers: [String]

  /// Two copies, so that a lost sector does not keep the node from starting.
  private static let fileNames = ["joined.json", "joined-copy.json"]

  init(_ report: StatusReport, without node: UInt32) {
    name = report.cluster
    founders = report.founders
    shards = report.foundingShards ?? report.shards.count
    spareShards =
      report.foundingSpares ?? report.shards.count + (report.spares?.count ?? 0) - shards
    peers = report.nodes.filter { $0.id != node && !$0.peerAddress.isEmpty }.map {
      "\($0.id)=\($0.peerAddress)"
    }
  }

  /// Reads what `save` wrote.
  init(savedIn folder: String) throws(CommandFailure) {
    var failure: (any Error)?
    let copies = Self.fileNames.compactMap { name -> JoinedCluster? in
      do {
        let bytes = try Files.ifPresent(Files.contents(of: "\(folder)/\(name)")) ?? []
        return try? JSONDecoder().decode(JoinedCluster.self, from: Data(bytes))
      } catch {
        failure = error
        return nil
      }
    }
    guard let saved = copies.first else {
      if let failure { throw CommandFailure("\(failure)") }
      throw CommandFailure(
        "\(folder) is not the data folder of a node that joined a cluster. Check --data, or "
          + "omit --join for a founding node")
    }
    self = saved
  }

  /// Saves it durably. Call it only after the node has started, because a node refuses a non-empty
  /// folder that is not its own.
  func save(in folder: String) throws {
    let bytes = Array(try JSON.encode(self).utf8)
    for name in Self.fileNames { try Files.replace("\(folder)/\(name)", in: folder, with: bytes) }
  }
}

public import CycladesPaxos
import CycladesReplication

/// Where one shard is.
public struct ShardStatus: Sendable, Hashable {
  /// The shard's index.
  public let shard: Int
  /// The nodes that hold the shard and vote, in ascending order. Without a `leader`, these are the
  /// ones that the local replica knows, or none if there is no local replica.
  public let members: [NodeID]
  /// The nodes that the shard is moving to, which are still catching up.
  public let learners: [NodeID]
  /// The leader; `nil` if none has answered.
  public let leader: NodeID?

  init(_ shard: UInt32, _ report: GroupReport?, _ local: GroupStatus) {
    func known(voting: Bool) -> [UInt32] {
      (local.membership?.members ?? []).filter { $0.kind.votes == voting }.map(\.id.rawValue)
    }
    self.shard = Int(shard)
    members = (report?.voters ?? known(voting: true)).sorted().map { NodeID($0) }
    learners = (report?.learners ?? known(voting: false)).sorted().map { NodeID($0) }
    leader = report.map { NodeID($0.leader) }
  }
}

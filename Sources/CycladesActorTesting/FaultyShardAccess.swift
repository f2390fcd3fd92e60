import CycladesActors
import CycladesPaxos
import CycladesReplicated
import CycladesTransport

/// Makes one shard look down to the nodes that do not lead it. No fault of a single node does that.
final class FaultyShardAccess: ShardAccess {
  private let base: any ShardAccess<ActorShard>
  private let isDown: (UInt32) -> Bool

  init(_ base: any ShardAccess<ActorShard>, isDown: @escaping (UInt32) -> Bool) {
    self.base = base
    self.isDown = isDown
  }

  func write(_ command: [UInt8], to shard: UInt32, _ completion: @escaping Completion) {
    guard isDown(shard), term(of: shard) == nil else {
      return base.write(command, to: shard, completion)
    }
    completion(.failure(ReplicationError(.notDone, "the shard is down")))
  }

  var reactor: Reactor { base.reactor }
  var node: NodeID { base.node }
  var reachableNodes: [NodeID] { base.reachableNodes }
  var observer: (any ShardObserver)? {
    get { base.observer }
    set { base.observer = newValue }
  }

  func leader(of shard: UInt32) -> NodeID? { base.leader(of: shard) }
  func knownLeader(of shard: UInt32) -> NodeID? { base.knownLeader(of: shard) }
  func term(of shard: UInt32) -> UInt64? { base.term(of: shard) }
  func allRunCurrentRelease(shard: UInt32) -> Bool { base.allRunCurrentRelease(shard: shard) }
  func machine(of shard: UInt32) -> TypedMachine<ActorShard>? { base.machine(of: shard) }
  func send(_ message: [UInt8], to node: NodeID) { base.send(message, to: node) }
  func confirmRead(of shard: UInt32, _ completion: @escaping Completion) {
    base.confirmRead(of: shard, completion)
  }
}

import CycladesReplicated
import CycladesState
import CycladesTransport

extension MemoryLimit {
  func measure(_ shard: UInt32, _ runtime: ActorRuntime) {
    note(byteCount: runtime.access.machine(of: shard)?.storedByteCount ?? 0, of: shard)
  }

  /// Measures the replicas of a reactor, and tells the other nodes whether this one is full.
  func tick(_ runtime: ActorRuntime) {
    for shard in runtime.shards { measure(shard, runtime) }
    guard runtime.index == 0, let isFull = tick(at: runtime.reactor.now) else { return }
    for node in runtime.access.reachableNodes where node != runtime.node {
      runtime.send(.memory(isFull: isFull), about: 0, to: node)
    }
  }
}

import CycladesPaxos
import CycladesState
import CycladesTransport

extension Sharded {
  func limitMemory(_ configuration: ReplicatedConfiguration) async {
    guard let meter = StateMeter(configuration, shards: shards.count, coder) else { return }
    for thread in threads { thread.post { MemoryNotices(meter, $0).tick() } }
    await meter.start { [threads] shard in
      try await threads[Int(shard) % threads.count].call { node, done in
        done(.success(node.machine(of: shard)?.view as? StateView<State>))
      }
    }
  }
}

/// Exchanges the notices of a `MemoryLimit` on one reactor. Its timer retains it.
private final class MemoryNotices<State: ReplicatedState>: ShardObserver {
  private let meter: StateMeter<State>
  private let node: ShardNode<State>

  init(_ meter: StateMeter<State>, _ node: ShardNode<State>) {
    self.meter = meter
    self.node = node
    node.observer = self
  }

  func tick() {
    if let isFull = meter.limit.tick(at: node.reactor.now) {
      for peer in node.reachableNodes where peer != node.node {
        node.send([isFull ? 1 : 0], to: peer)
      }
    }
    meter.enforce()
    node.client.later(after: .milliseconds(50), tick)
  }

  func eventsChanged(in shard: UInt32) {}

  func received(_ message: RawSpan, from peer: NodeID) {
    let isFull = message.littleEndianInteger(as: UInt8.self) == 1
    meter.limit.note(peer, isFull: isFull, at: node.reactor.now)
  }
}

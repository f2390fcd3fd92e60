import CycladesReplicated
import CycladesTransport

/// The shards of a reactor that are being handed over, and so start no new methods.
///
/// A method that drains may await another actor. That call must still run, or both drains would last
/// until their timeout.
struct ShardDrains {
  private var startedAt: [UInt32: Instant] = [:]
  /// The draining shards of all reactors of the node.
  private let ofNode: Lock<Set<UInt32>>

  init(sharing ofNode: Lock<Set<UInt32>> = Lock([])) { self.ofNode = ofNode }

  mutating func set(_ isDraining: Bool, shard: UInt32, at now: Instant) {
    startedAt[shard] = isDraining ? startedAt[shard] ?? now : nil
    ofNode.withLock { if isDraining { $0.insert(shard) } else { $0.remove(shard) } }
  }

  /// Tells the calls that may still start in a shard; `nil` if it does not drain.
  func admission(in shard: UInt32, _ runtime: ActorRuntime) -> ((Work) -> Bool)? {
    guard !startedAt.isEmpty, let start = startedAt[shard] else { return nil }
    // A method that started now could not commit.
    if runtime.access.isTransferring(shard: shard) { return { _ in false } }
    // Drains on other nodes are unknown here, and one of those may be waiting for this one.
    if runtime.reactor.now - start > runtime.options.drainTimeout / 2 {
      return { !$0.callers.isEmpty }
    }
    let draining = ofNode.withLock { $0 }
    return { work in
      work.callers.lazy.map(runtime.shard).contains {
        $0 == shard || work.call?.origin == runtime.node && draining.contains($0)
      }
    }
  }
}

extension RecordRouter: ShardDrainer {
  var drainTimeout: Duration { runtime.options.drainTimeout }

  func setDraining(_ isDraining: Bool, shard: UInt32) {
    runtime.drains.set(isDraining, shard: shard, at: runtime.reactor.now)
  }

  func isDrained(shard: UInt32) -> Bool { runtime.leader(of: shard)?.isDrained ?? true }

  func pendingCalls() -> () -> Bool { runtime.calls.pendingElsewhere() }
}

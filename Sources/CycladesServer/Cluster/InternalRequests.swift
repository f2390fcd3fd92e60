import CycladesReplication
import CycladesStore
import CycladesTransport

/// What this reactor asked a group for itself: the cluster's map for clients that wait for it, or a shard.
struct OwnRequests {
  typealias Receiver = (Outcome, [UInt8]) -> Void

  private var receivers: [UInt64: Receiver] = [:]
  private var lastNumber: UInt64 = 0

  /// Sets these apart from the splitter's, which have no client either.
  private static let mark: UInt64 = 1 << 63

  mutating func expect(_ receiver: @escaping Receiver) -> RequestContext {
    lastNumber += 1
    receivers[lastNumber] = receiver
    return RequestContext(a: 0, b: Self.mark | lastNumber)
  }

  /// The receiver of an answer that is for no client; `nil` when it is none to such a request.
  mutating func receiver(of context: RequestContext) -> Receiver? {
    guard context.b & Self.mark != 0 else { return nil }
    return receivers.removeValue(forKey: context.b & ~Self.mark)
  }
}

extension StoreNode {
  /// How often this reactor looks whether its copy of the map is new enough.
  private static let lookInterval = Duration.milliseconds(5)

  /// Has the map changed; `done` is called with the map's answer, and sees the change in this reactor's copy.
  func changeMap(_ change: [UInt8], _ done: @escaping OwnRequests.Receiver) {
    let context = ownRequests.expect { [self] outcome, reply in
      guard outcome == .done else { return done(outcome, reply) }
      refreshMap { done(outcome, reply) }
    }
    host.write(mapGroup, context, change.rawSpan)
  }

  /// Calls `done` when this reactor's copy of the map has all that was changed before this call, or when the map
  /// does not answer.
  func refreshMap(_ done: @escaping () -> Void) {
    let context = ownRequests.expect { [self] outcome, reply in
      guard outcome == .done, let epoch = RESPReader.integer(reply.rawSpan) else { return done() }
      awaitMap(epoch, done)
    }
    host.read(mapGroup, context, RawSpan())
  }

  private func awaitMap(_ epoch: Int64, _ done: @escaping () -> Void) {
    if let map, map.epoch >= epoch { return done() }
    _ = reactor.schedule(after: Self.lookInterval) { [weak self] in self?.awaitMap(epoch, done) }
  }

  /// This reactor's copy of the map; `nil` until it was given one.
  private var map: ClusterMap? { rebalancer?.map }

  private var mapGroup: UInt32 { UInt32(configuration.shardGroups) }
}

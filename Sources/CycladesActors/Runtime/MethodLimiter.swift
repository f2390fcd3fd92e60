import DequeModule

/// Enforces `concurrentMethodsMax` on one reactor. A job needs a permit of its actor's type, and actors
/// get them in the order in which they have asked.
final class MethodLimiter {
  private final class Permits {
    let count: Int
    var holders: [ObjectIdentifier: Activation] = [:]
    var waiters = Deque<Activation>()

    init(count: Int) { self.count = count }

    func grant(to activation: Activation) {
      activation.permit = .held
      holders[ObjectIdentifier(activation)] = activation
    }
  }

  private let runtime: ActorRuntime
  /// By the index of a type.
  private var permits: [Int: Permits] = [:]

  /// `nil` if no type has a limit.
  init?(_ runtime: ActorRuntime) {
    self.runtime = runtime
    let reactorCount = runtime.siblings.count
    for kind in runtime.kinds.values {
      guard let limit = kind.concurrencyMax else { continue }
      let share = limit / reactorCount + (runtime.index < limit % reactorCount ? 1 : 0)
      permits[kind.index] = Permits(count: max(1, share))
    }
    if permits.isEmpty { return nil }
  }

  /// Whether an actor may start a job. If not, it is woken in its turn.
  func acquire(for activation: Activation) -> Bool {
    guard activation.permit != .held, let permits = activation.kind.flatMap({ permits[$0.index] })
    else { return true }
    if activation.permit == .awaited { return false }
    if permits.holders.count < permits.count {
      permits.grant(to: activation)
      return true
    }
    activation.permit = .awaited
    permits.waiters.append(activation)
    return false
  }

  func release(_ activation: Activation) {
    guard activation.permit == .held, let permits = activation.kind.flatMap({ permits[$0.index] })
    else { return }
    activation.permit = .notNeeded
    permits.holders[ObjectIdentifier(activation)] = nil
    while permits.holders.count < permits.count, let next = permits.waiters.popFirst() {
      next.permit = .notNeeded
      guard let leader = runtime.leader(of: next.shard), leader.epoch == next.epoch else {
        continue
      }
      leader.scheduler.wake(next)
      if next.isReady { permits.grant(to: next) }
    }
  }

  /// Takes back the permits of a leader that has resigned.
  func releaseAll(of shard: UInt32) {
    for (_, permits) in permits.sorted(by: { $0.key < $1.key }) {
      for holder in permits.holders.values.filter({ $0.shard == shard }) { release(holder) }
    }
  }
}

import CycladesPlanted
import CycladesReplicated
import CycladesState
import CycladesTransport
import DequeModule

/// Moves a shard's committed messages from its outbox to their recipients' mailboxes.
///
/// A recipient's shard gets a delivery only when all earlier messages for it have arrived. So it can
/// drop each message whose index is not above the last that it has from this shard, even if two
/// leaders relay at once.
final class MessageRelay {
  private struct Route {
    /// The last message that has arrived, and the last whose removal was proposed.
    var delivered: UInt64 = 0, acknowledged: UInt64 = 0
    var isDelivering = false
    var resumesAt = Instant(nanoseconds: 0)
  }

  private let shard: UInt32
  private let gate: OutputGate
  private let runtime: ActorRuntime
  /// By recipient's shard.
  private var routes: [Int: Route] = [:]
  /// The shards for which there may be something to send.
  private var due: [Int] = []
  /// The shards for which too many messages wait.
  private(set) var backedUp = Set<Int>()
  private var isStopped = false

  private static let queuedMax = 100_000
  private static let batchMax = 4096
  private static let retryInterval = Duration.milliseconds(100)

  init(
    _ shard: UInt32, _ machine: TypedMachine<ActorShard>, _ gate: OutputGate,
    _ runtime: ActorRuntime
  ) {
    self.shard = shard
    self.gate = gate
    self.runtime = runtime
    if planted("forgetsOutbox"), let outbox = machine.state.held?.outbox {
      routes = outbox.queues.mapValues { _ in Route(delivered: outbox.last) }
    }
  }

  static func hasBacklog(_ machine: TypedMachine<ActorShard>) -> Bool {
    machine.state.held?.outbox.queues.isEmpty == false
  }

  var isDue: Bool { !due.isEmpty }

  var isIdle: Bool {
    guard let outbox = runtime.access.machine(of: shard)?.state.held?.outbox else { return true }
    return outbox.queues.allSatisfy {
      $1.messages(after: routes[$0]?.delivered ?? 0).isEmpty
    }
  }

  func isBackedUp(towards actor: ActorAddress) -> Bool {
    !backedUp.isEmpty && backedUp.contains(Int(runtime.shard(of: actor)))
  }

  func stop() { isStopped = true }

  func committed(_ messages: [Envelope]) {
    for message in messages { due.append(Int(runtime.shard(of: message.actor))) }
  }

  func step(_ machine: TypedMachine<ActorShard>) {
    let queues = machine.state.held?.outbox.queues ?? [:]
    while let target = due.popLast() {
      guard let queue = queues[target] else { continue }
      if queue.messages.count >= Self.queuedMax || queue.byteCount >= ActorMailbox.bytesMax {
        backedUp.insert(target)
      }
      deliver(queue, to: target)
    }
  }

  /// Retries, and removes what has arrived. Under load that shares a batch with commits.
  func tick(_ machine: TypedMachine<ActorShard>) {
    backedUp = []
    for target in machine.state.held?.outbox.queues.keys.sorted() ?? [] {
      due.append(target)
      guard let route = routes[target], route.delivered > route.acknowledged else { continue }
      gate.append(.acknowledge(target: UInt32(target), through: route.delivered))
      routes[target]?.acknowledged = route.delivered
    }
    if isDue { step(machine) }
  }

  private func deliver(_ queue: Outbox.Queue, to target: Int) {
    let route = routes[target] ?? Route()
    guard !route.isDelivering, runtime.reactor.now >= route.resumesAt else { return }
    let batch = batch(of: queue.messages(after: route.delivered))
    guard let last = batch.last?.index else { return }
    routes[target, default: route].isDelivering = true
    runtime.backpressure.deliver(batch, from: shard, to: UInt32(target)) { [self] isDone in
      if isStopped { return }
      routes[target]?.isDelivering = false
      guard isDone else {
        return routes[target]!.resumesAt = runtime.reactor.now + Self.retryInterval
      }
      routes[target]?.delivered = last
      due.append(target)
      runtime.wake(shard)
    }
  }

  /// As many as fit into a command. The first does, because it fitted into its sender's commit.
  private func batch(of messages: Deque<OutgoingMessage>.SubSequence) -> [OutgoingMessage] {
    var room = min(runtime.commandBytesMax / 2, 1 << 20)
    let fitting = messages.prefix(Self.batchMax).prefix {
      room -= $0.envelope.byteCount + 8
      return room >= 0
    }
    return Array(fitting.isEmpty ? messages.prefix(1) : fitting)
  }

  /// Only for a planted bug.
  func deliverAtOnce(_ messages: [Envelope]) {
    for envelope in messages {
      runtime.backpressure.deliver(
        [.init(index: 1, envelope: envelope)],
        from: UInt32(truncatingIfNeeded: runtime.reactor.random()),
        to: runtime.shard(of: envelope.actor)
      ) { _ in }
    }
  }
}

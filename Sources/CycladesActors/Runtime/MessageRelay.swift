import CycladesReplicated
import CycladesState
import CycladesTransport
import DequeModule

/// The event handler that moves a shard's committed messages to their recipients' mailboxes.
///
/// Each recipient's shard has a queue of its own, which sends a batch only when all its earlier
/// messages have arrived. So that shard can drop each message whose position is not above the last
/// that it has from this one, even if two leaders relay at once.
final class MessageRelay {
  private final class Queue {
    let target: UInt32
    var messages = Deque<OutgoingMessage>()
    var byteCount = 0
    /// The last message that has arrived, and the last that is parked; 0 for none.
    var delivered: UInt64 = 0, parked: UInt64 = 0
    var isDelivering = false, isParking = false
    var resumesAt: Instant
    /// Since when the first message has been the first.
    var waitsSince: Instant

    init(to target: UInt32, at now: Instant) {
      self.target = target
      resumesAt = now
      waitsSince = now
    }

    var unparked: Deque<OutgoingMessage>.SubSequence {
      messages[messages.index(notBelow: parked + 1, by: \.index)...]
    }
  }

  private let shard: UInt32
  private unowned let runtime: ActorRuntime
  /// `nil` while this does not run.
  private var epoch: UInt64?
  /// The last event that was queued.
  private var through: UInt64 = 0
  private var acknowledged: UInt64 = 0
  private var isAcknowledging = false
  private var queues: [UInt32: Queue] = [:]

  private static let name = "relay"
  private static let queuedMax = 100_000
  private static let batchMax = 4096
  private static let retryInterval = Duration.milliseconds(100)
  private static let parksAfter = Duration.milliseconds(500)

  init(_ shard: UInt32, _ runtime: ActorRuntime) {
    self.shard = shard
    self.runtime = runtime
  }

  private var machine: TypedMachine<ActorShard>? { runtime.access.machine(of: shard) }
  private var now: Instant { runtime.reactor.now }

  /// Whether the shard has messages that are in no queue.
  var hasBacklog: Bool {
    guard let machine else { return false }
    let last = machine.effects.events.lastByType[Envelope.eventType] ?? 0
    if epoch != nil { return last > through }
    return last > machine.effects.acknowledged(by: Self.name) ?? 0
      || machine.state.held?.parked.isEmpty == false
  }

  var isIdle: Bool { !hasBacklog && queues.values.allSatisfy(\.messages.isEmpty) }

  /// Whether too many messages wait for the shard of an actor.
  func isBackedUp(towards actor: ActorAddress) -> Bool {
    guard let queue = queues[runtime.shard(of: actor)] else { return false }
    return queue.messages.count >= Self.queuedMax || queue.byteCount >= ActorMailbox.bytesMax
  }

  /// Has the shard retain its messages until they are acknowledged. The handler's backlog has no
  /// limit, because reaching it would hold up all messages and timers of the shard.
  func register(_ done: @escaping (Bool) -> Void) {
    // The leader that upgraded the shard had done this.
    if machine?.state.isUpgraded == true { return done(true) }
    let command = HandlerCommand.register(Self.name, type: Envelope.eventType, backlogMax: .max)
    runtime.write(ExtendedCommand.handler(command).encoded(), to: shard) {
      done((try? $0.get()) != nil)
    }
  }

  func start(_ machine: TypedMachine<ActorShard>) {
    epoch = machine.state.epoch
    through = machine.effects.acknowledged(by: Self.name) ?? 0
    acknowledged = through
    for (target, messages) in machine.state.held?.parked ?? [:]
    where runtime.options.plantedBug != .forgetsParkedMessages {
      for message in messages { _ = enqueue(message) }
      queues[UInt32(target)]?.parked = messages.last?.index ?? 0
    }
    tick()
  }

  func stop() { epoch = nil }

  func tick() {
    guard epoch != nil else { return }
    readEvents()
    var needless = through
    for (target, queue) in queues.sorted(by: { $0.key < $1.key }) {
      deliver(queue)
      park(queue)
      if let first = queue.unparked.first { needless = min(needless, first.index - 1) }
      if queue.messages.isEmpty, queue.parked == 0, !queue.isParking { queues[target] = nil }
    }
    acknowledge(needless)
  }

  /// Queues the next committed messages.
  func readEvents() {
    // A later leader may have parked events that this one would then skip.
    guard let machine, machine.state.epoch == epoch, hasBacklog else { return }
    let found = machine.effects.events.read(
      Envelope.eventType, after: through, countMax: Self.batchMax)
    through = found.through
    var woken: [Queue] = []
    for event in found.events {
      var input = ByteReader(event.bytes.rawSpan)
      // The shard has encoded it.
      let queue = enqueue(.init(index: event.index, envelope: try! Envelope(from: &input)))
      if queue.messages.count == 1 { woken.append(queue) }
    }
    woken.forEach(deliver)
  }

  private func enqueue(_ message: OutgoingMessage) -> Queue {
    let target = runtime.shard(of: message.envelope.actor)
    let queue = queues[target] ?? Queue(to: target, at: now)
    if queue.messages.isEmpty {
      queues[target] = queue
      queue.waitsSince = now
    }
    // A parked message is also an event until it is acknowledged.
    guard message.index > max(queue.parked, queue.delivered) else { return queue }
    queue.messages.append(message)
    queue.byteCount += message.envelope.byteCount
    return queue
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

  private func deliver(_ queue: Queue) {
    guard epoch != nil, !queue.isDelivering, !queue.messages.isEmpty, now >= queue.resumesAt else {
      return
    }
    let batch = batch(of: queue.messages[...])
    queue.isDelivering = true
    runtime.backpressure.deliver(batch, from: shard, to: queue.target) { [self] isDone in
      queue.isDelivering = false
      guard isDone else { return queue.resumesAt = now + Self.retryInterval }
      queue.messages.removeFirst(batch.count)
      queue.byteCount -= batch.reduce(0) { $0 + $1.envelope.byteCount }
      queue.delivered = batch[batch.count - 1].index
      queue.waitsSince = now
      readEvents()
      deliver(queue)
    }
  }

  /// Stores the messages of a queue that is stalled, and removes them when they have arrived.
  private func park(_ queue: Queue) {
    guard let epoch, !queue.isParking else { return }
    let batch = now - queue.waitsSince >= Self.parksAfter ? batch(of: queue.unparked) : []
    guard !batch.isEmpty || queue.parked > 0 && queue.delivered >= queue.parked,
      machine?.state.isUpgraded == true
    else { return }
    queue.isParking = true
    let command = ActorCommand.Kind.park(
      batch, target: queue.target, delivered: queue.delivered, epoch: epoch)
    runtime.propose(command, to: shard) { output in
      queue.isParking = false
      if output != nil { queue.parked = batch.last?.index ?? 0 }
    }
  }

  private func acknowledge(_ index: UInt64) {
    guard index > acknowledged, !exchange(&isAcknowledging, with: true) else { return }
    let command = ExtendedCommand.handler(.acknowledge(Self.name, through: index)).encoded()
    runtime.write(command, to: shard) { [self] reply in
      isAcknowledging = false
      if case .success = reply { acknowledged = index }
    }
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

import CycladesReplicated
import CycladesState
import CycladesTransport

/// The event handler that moves a shard's committed messages to their recipients' mailboxes.
///
/// It begins a batch only when all earlier messages have arrived. So a shard can drop each message
/// whose position is not above the last that it has from this one, even if two leaders relay at once.
final class MessageRelay {
  private let shard: UInt32
  private unowned let runtime: ActorRuntime
  /// The last event that was relayed; `nil` while this does not run.
  private var through: UInt64?
  private var acknowledged: UInt64 = 0
  private var isBusy = false
  private var resumesAt: Instant
  /// The recipients whose mailboxes were full, and when to ask their shards again.
  private var full: Set<ActorAddress> = []
  private var recheckAt: Instant

  private static let name = "relay"
  private static let backlogMax: UInt64 = 100_000
  private static let coder = CommandCoder<ActorShard>()
  private static let retryInterval = Duration.milliseconds(100)

  init(_ shard: UInt32, _ runtime: ActorRuntime) {
    self.shard = shard
    self.runtime = runtime
    (resumesAt, recheckAt) = (runtime.reactor.now, runtime.reactor.now)
  }

  private var effects: Effects? { runtime.access.machine(of: shard)?.effects }

  var hasBacklog: Bool {
    guard let effects else { return false }
    let after = through ?? effects.acknowledged(by: Self.name) ?? 0
    return effects.events.lastByType[Envelope.eventType] ?? 0 > after
  }

  var isIdle: Bool { !isBusy && !hasBacklog }

  func isFull(_ actor: ActorAddress) -> Bool { !full.isEmpty && full.contains(actor) }

  /// Has the shard retain its messages until they are acknowledged.
  func register(_ done: @escaping (Bool) -> Void) {
    if effects?.acknowledged(by: Self.name) != nil { return done(true) }
    let command = HandlerCommand.register(
      Self.name, type: Envelope.eventType, backlogMax: Self.backlogMax)
    runtime.write(ExtendedCommand.handler(command).encoded(), to: shard) { [self] _ in
      done(effects?.acknowledged(by: Self.name) != nil)
    }
  }

  func start() {
    through = effects?.acknowledged(by: Self.name)
    tick()
  }

  func stop() { through = nil }

  func tick() {
    let now = runtime.reactor.now
    guard let after = through, !isBusy, now >= resumesAt,
      hasBacklog || !full.isEmpty && now >= recheckAt, let effects
    else { return }
    let (events, end) = effects.events.read(Envelope.eventType, after: after, countMax: 4096)
    var batches: [UInt32: (messages: [(UInt64, Envelope)], watched: [ActorAddress])] = [:]
    var (last, size) = (end, 0)
    for event in events {
      // Each fitted into a command with its sender's state.
      if size > 0, size + event.bytes.count + 8 > runtime.commandBytesMax / 2 {
        last = event.index - 1
        break
      }
      size += event.bytes.count + 8
      var input = ByteReader(event.bytes.rawSpan)
      // The shard has encoded it.
      let envelope = try! Envelope(from: &input)
      batches[runtime.shard(of: envelope.actor), default: ([], [])].messages.append(
        (event.index, envelope))
    }
    if now >= recheckAt {
      recheckAt = now + Self.retryInterval
      for actor in full.sorted(by: { $0.path < $1.path }) {
        batches[runtime.shard(of: actor), default: ([], [])].watched.append(actor)
      }
    }
    var (missing, hasFailed) = (batches.count, false)
    isBusy = missing > 0
    for (target, batch) in batches.sorted(by: { $0.key < $1.key }) {
      deliver(batch.messages, watching: batch.watched, from: shard, to: target) { [self] isDone in
        (missing, hasFailed) = (missing - 1, hasFailed || !isDone)
        if missing == 0 { delivered(through: hasFailed ? nil : last) }
      }
    }
  }

  private func deliver(
    _ messages: [(UInt64, Envelope)], watching watched: [ActorAddress], from source: UInt32,
    to target: UInt32, _ done: @escaping (Bool) -> Void
  ) {
    let command = ActorCommand(
      .deliver(
        source: source, messages, watched: watched, mailboxMax: UInt64(runtime.options.mailboxMax)))
    runtime.write(command.encoded(), to: target) { [self] reply in
      guard let output = try? Self.coder.output(from: reply.get()) else { return done(false) }
      full.subtract(watched)
      output.withBytes {
        var input = ByteReader($0, at: 4)
        while let path = try? input.text() { full.insert(ActorAddress(path: ExactString(path))) }
      }
      done(true)
    }
  }

  private func delivered(through last: UInt64?) {
    isBusy = false
    guard through != nil else { return }
    guard let last else { return resumesAt = runtime.reactor.now + Self.retryInterval }
    through = last
    if last > acknowledged {
      acknowledged = last
      acknowledge(last)
    }
    tick()
  }

  /// A lost acknowledgement is repeated, because the shard may be refusing messages until then.
  private func acknowledge(_ index: UInt64) {
    let command = ExtendedCommand.handler(.acknowledge(Self.name, through: index)).encoded()
    runtime.write(command, to: shard) { [self] reply in
      guard case .failure = reply else { return }
      runtime.reactor.schedule(after: Self.retryInterval) { [weak self] in
        if self?.through != nil, self?.acknowledged == index { self?.acknowledge(index) }
      }
    }
  }

  /// Only for a planted bug.
  func deliverAtOnce(_ messages: [Envelope]) {
    for envelope in messages {
      let source = UInt32(truncatingIfNeeded: runtime.reactor.random())
      deliver([(1, envelope)], watching: [], from: source, to: runtime.shard(of: envelope.actor)) {
        _ in
      }
    }
  }
}

import CycladesPlanted
import CycladesReplicated
import CycladesState
import CycladesTransport

/// Slows down the outside callers whose calls feed a full mailbox.
///
/// Such a call commits, and its reply waits for room. No actor, message or call between actors ever
/// waits for a mailbox, so mailboxes cannot deadlock. An actor whose messages keep feeding a full
/// mailbox counts as full itself, which carries the pressure upstream.
final class Backpressure {
  private final class FullMailbox {
    /// Whether its first message has failed.
    var isFailing = false
    /// Whether a reply has waited in vain.
    var isStalled = false
    /// By actor, how many messages it has added since that was last announced.
    var feeders: [ActorAddress: Int] = [:]
    /// How many messages of all feeders were announced.
    var fedCount = 0
    var replies: [(deadline: Instant, send: () -> Void)] = []
  }

  private let runtime: ActorRuntime
  private var full: [ActorAddress: FullMailbox] = [:]
  /// By actor, the full mailbox that it feeds.
  private var upstream: [ActorAddress: ActorAddress] = [:]
  /// The shards that are being asked about their mailboxes.
  private var polled: Set<UInt32> = []
  private var pollsAt: Instant
  /// By recipient, why calls are refused; `nil` if that may have changed.
  private var refused: [ActorAddress: String]?

  /// While no reply waits; otherwise every tick polls.
  private static let pollInterval = Duration.milliseconds(100)
  /// One failing message affects the actors upstream only after this many more messages.
  private static let failingBacklogMax = 100_000

  init(_ runtime: ActorRuntime) {
    self.runtime = runtime
    pollsAt = runtime.reactor.now
  }

  /// The actor whose full mailbox a message to `recipient` feeds.
  private func bottleneck(of recipient: ActorAddress) -> ActorAddress? {
    if full.isEmpty { return nil }
    if full[recipient] != nil { return recipient }
    guard let fed = upstream[recipient], let mailbox = full[fed] else { return nil }
    return mailbox.isFailing && mailbox.fedCount < Self.failingBacklogMax ? nil : fed
  }

  private func markFull(_ actor: ActorAddress) -> FullMailbox {
    let mailbox = full[actor] ?? FullMailbox()
    full[actor] = mailbox
    return mailbox
  }

  func headFailed(of actor: ActorAddress) {
    full[actor]?.isFailing = true
    refused = nil
  }

  /// Accounts for the messages of a method that has returned, and sets the `bottleneck` of its work.
  func account(for work: Work, _ relay: MessageRelay) {
    let sender = work.activation!.actor
    if let bottleneck = work.bottleneck, work.call == nil { count(from: sender, to: bottleneck) }
    for message in work.effects?.messages ?? [] {
      let isBackedUp = relay.isBackedUp(towards: message.actor)
      guard let bottleneck = isBackedUp ? message.actor : bottleneck(of: message.actor) else {
        continue
      }
      if work.call == nil { count(from: sender, to: bottleneck) }
      work.bottleneck = bottleneck
    }
  }

  // MARK: Calls

  func refusals(andShards shards: Set<Int>) -> Refusals? {
    if full.isEmpty, shards.isEmpty { return nil }
    if refused == nil {
      refused = [:]
      for recipient in Array(full.keys) + upstream.keys {
        refused?[recipient] = bottleneck(of: recipient).flatMap(refusal)
      }
    }
    return Refusals(recipients: refused!, shards: shards, runtime.options)
  }

  /// Why an outside call may add nothing to a full mailbox: waiting would not bound it.
  private func refusal(by bottleneck: ActorAddress) -> String? {
    guard let mailbox = full[bottleneck] else { return nil }
    let cause: String
    if mailbox.isFailing {
      cause = "its first message fails"
    } else if mailbox.replies.count >= runtime.options.queuedCallsMax {
      cause = "`queuedCallsMax` calls are waiting for it"
    } else if mailbox.isStalled || planted("mailboxDeadlock") {
      cause = "it has had no room for a sixth of `callTimeout`"
    } else {
      return nil
    }
    return "the mailbox of \(bottleneck) is full, and \(cause); retry later"
  }

  /// Calls `send` when the mailbox has room, but well before the caller times out. An actor gets its
  /// reply at once, and passes the delay on to its own caller.
  func delayReply(to work: Work, for bottleneck: ActorAddress, _ send: @escaping () -> Void) {
    let call = work.call!
    if let caller = work.callers.last {
      runtime.send(
        .callFed(caller, bottleneck: bottleneck), about: runtime.shard(of: caller), to: call.origin)
      return send()
    }
    let mailbox = markFull(bottleneck)
    mailbox.replies.append((call.receivedAt + runtime.options.callTimeout / 6, send))
    if mailbox.replies.count == runtime.options.queuedCallsMax { refused = nil }
  }

  // MARK: Messages

  /// Counts a message that a message of `feeder` has caused. After as many as its own mailbox would
  /// hold, all nodes are told; that repeats, because the notice may be lost.
  private func count(from feeder: ActorAddress, to bottleneck: ActorAddress) {
    guard feeder != bottleneck else { return }
    let mailbox = markFull(bottleneck)
    let count = mailbox.feeders[feeder, default: 0] + 1
    mailbox.feeders[feeder] = count % runtime.options.mailboxMax
    guard count == runtime.options.mailboxMax else { return }
    for node in runtime.access.reachableNodes {
      runtime.send(.feeds(feeder, bottleneck: bottleneck), about: 0, to: node)
    }
  }

  func noteThat(_ feeder: ActorAddress, feeds bottleneck: ActorAddress) {
    markFull(bottleneck).fedCount += min(runtime.options.mailboxMax, Self.failingBacklogMax)
    upstream[feeder] = bottleneck
  }

  // MARK: Learning of mailboxes

  /// Moves messages into their mailboxes, and learns which of those and of `watched` are full.
  func deliver(
    _ messages: [OutgoingMessage], watching watched: [ActorAddress] = [], from source: UInt32,
    to target: UInt32, _ done: @escaping (Bool) -> Void
  ) {
    let delivery = Delivery(
      source: source, mailboxMax: UInt64(runtime.options.mailboxMax), messages: messages,
      watched: watched)
    send(delivery, to: target) { [self] output in
      guard let output, let report = try? FullMailboxes(decoding: output) else {
        return done(false)
      }
      for path in report.all {
        markFull(ActorAddress(path: path)).isFailing = report.failing.contains(path)
      }
      let freed = watched.filter { !report.all.contains($0.path) }
      for actor in freed {
        for reply in full.removeValue(forKey: actor)?.replies ?? [] { reply.send() }
      }
      if !freed.isEmpty { upstream = upstream.filter { full[$0.value] != nil } }
      if !watched.isEmpty || !report.failing.isEmpty { refused = nil }
      done(true)
    }
  }

  /// As a call it shares a frame, and then a batch of the recipients' leader.
  private func send(
    _ delivery: Delivery, to target: UInt32, _ done: @escaping (SmallBytes?) -> Void
  ) {
    let field = Reply.bytes {
      let start = $0.beginSized()
      delivery.append(to: &$0)
      $0.endSized(at: start)
    }
    let invocation = Invocation(
      method: Delivery.method, arguments: Arguments(count: 1, bytes: SmallBytes(field)))
    runtime.call(Request(actor: .shard(Int(target)), invocation: invocation), on: target, done)
  }

  func tick() {
    if full.isEmpty { return }
    refused = nil
    let now = runtime.reactor.now
    let pollsAll = now >= pollsAt
    if pollsAll { pollsAt = now + Self.pollInterval }
    var watched: [UInt32: [ActorAddress]] = [:]
    for (_, actor, mailbox) in full.map({ ($0.path, $0, $1) }).sorted(by: { $0.0 < $1.0 }) {
      for reply in mailbox.replies where reply.deadline <= now {
        mailbox.isStalled = true
        reply.send()
      }
      mailbox.replies.removeAll { $0.deadline <= now }
      if pollsAll || !mailbox.replies.isEmpty {
        watched[runtime.shard(of: actor), default: []].append(actor)
      }
    }
    for (shard, actors) in watched.sorted(by: { $0.key < $1.key })
    where polled.insert(shard).inserted {
      poll(actors[...], of: shard)
    }
  }

  private func poll(_ actors: ArraySlice<ActorAddress>, of shard: UInt32) {
    let count = max(1, runtime.commandBytesMax / (2 * ActorOptions.keyBytesMax))
    deliver([], watching: Array(actors.prefix(count)), from: shard, to: shard) { [self] isDone in
      if isDone, actors.count > count { return poll(actors.dropFirst(count), of: shard) }
      polled.remove(shard)
    }
  }
}

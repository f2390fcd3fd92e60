package import CycladesState
import HashTreeCollections

/// The replicated state of one shard's actors. It holds only bytes, and runs no code of the app.
package struct ActorShard: ReplicatedState, BuiltInState, FastCodable {
  /// The command is of an earlier epoch, or its message is gone.
  package struct Stale: Error, Codable {}

  private(set) var epoch: UInt64 = 0
  private var states = ActorStates()
  /// By path, for the actors that have any.
  private var mailboxes = TreeDictionary<ExactString, ActorMailbox>()
  private var timers = TreeDictionary<ExactString, TreeSet<ExactString>>()
  /// By shard, the position of its last message that has arrived here.
  private var delivered: [Int: UInt64] = [:]
  private var messageCount: UInt64 = 0
  /// `nil` in format 1, which release 0.3.0 reads.
  private(set) var held: HeldMessages?

  /// The name of the events that tell the leader of a message that can run. They hold its path.
  static let arrivalType = "arrival"

  package static let eventRetentionBytes = 64 << 10
  package static let commandCodec = StateCodec<ActorCommand> {
    $0.append(to: &$1)
  } decode: {
    try ActorCommand(decoding: $0)
  }
  package static let outputCodec = StateCodec<SmallBytes> { bytes, output in
    bytes.withBytes { output.append($0) }
  } decode: {
    SmallBytes(copying: $0)
  }

  package init() {}

  func state(of actor: ActorAddress) -> StoredState? {
    actor.name.withBytes { states.state(of: $0) }
  }

  func mailbox(of actor: ActorAddress) -> ActorMailbox? {
    hasMessages ? mailboxes[actor.path] : nil
  }

  /// Whether the shard is in format 2.
  var isUpgraded: Bool { held != nil }
  var hasMessages: Bool { !mailboxes.isEmpty }
  var recipients: [ActorAddress] { mailboxes.keys.sorted().map(ActorAddress.init(path:)) }
  var actorCount: Int { states.count }

  package mutating func apply(_ command: ActorCommand, _ context: ApplyContext) throws(Stale)
    -> SmallBytes
  {
    switch command.kind {
    case .claim:
      epoch += 1
      return SmallBytes(Reply.bytes { $0.append(littleEndian: epoch) })
    case .commit(let commit):
      guard commit.epoch == epoch else { throw Stale() }
      if commit.consumed != 0 {
        let wasThere = withMailbox(commit.actor.path) { $0.remove(commit.consumed) }
        if isUpgraded, !wasThere { throw Stale() }
      }
      apply(commit, context)
      return commit.result
    case .deliver(let source, let messages, let watched, let mailboxMax):
      for message in messages where message.index > delivered[Int(source), default: 0] {
        delivered[Int(source)] = message.index
        enqueue(message.envelope)
      }
      var full = FullMailboxes()
      for path in Set((messages.map(\.envelope.actor) + watched).map(\.path)) {
        guard let mailbox = mailboxes[path], mailbox.isFull(countMax: mailboxMax) else { continue }
        full.all.insert(path)
        if mailbox.head?.failures != nil { full.failing.insert(path) }
      }
      return full.encoded
    case .fire(let name, let envelope):
      _ = forget(ExactString(name), of: envelope.actor.path)
      enqueue(envelope, timer: ExactString(name))
    case .upgrade:
      if isUpgraded { break }
      held = HeldMessages()
      mailboxes = mailboxes.mapValues { $0.filter(separatingTimers: true) { _ in true } }
    case .fail(let failure):
      guard failure.epoch == epoch, isUpgraded else { throw Stale() }
      return Self.output(record(failure))
    case .resolve(let number, let retries):
      let message = held?.removeSetAside(number)
      if let message, retries { enqueue(message.envelope, timer: message.timer) }
      return Self.output(message != nil)
    case .park(let messages, let target, let delivered, let epoch):
      guard epoch == self.epoch, isUpgraded else { throw Stale() }
      held?.park(messages, for: target, delivered: delivered)
    }
    return .empty
  }

  // A `Bool` always encodes.
  private static func output(_ flag: Bool) -> SmallBytes { try! SmallBytes(encoding: flag) }

  private mutating func apply(_ commit: Commit, _ context: ApplyContext) {
    let actor = commit.actor
    if commit.deletes {
      let path = actor.path
      actor.name.withBytes { states.remove($0) }
      for name in timers.removeValue(forKey: path) ?? [] {
        context.cancelTimer(Self.name(of: name, path))
      }
      removeMessages(of: path) { commit.discardsMessages || $0.timer != nil }
      held?.removeTimers(of: actor, andMessages: commit.discardsMessages)
    }
    if let state = commit.state {
      actor.name.withBytes { name in
        state.bytes.withBytes { states.apply($0, isDelta: state.isDelta, to: name) }
      }
    }
    for timer in commit.timers { set(timer, of: actor, context) }
    for envelope in commit.messages {
      Effects.current?.emit(Reply.bytes { envelope.append(to: &$0) }, type: Envelope.eventType)
    }
  }

  // MARK: Timers

  private static func name(of timer: ExactString, _ path: ExactString) -> String {
    "\(path.text.utf8.count):\(path.text)\(timer.text)"
  }

  private mutating func set(_ timer: Commit.Timer, of actor: ActorAddress, _ context: ApplyContext)
  {
    let (name, path) = (ExactString(timer.name), actor.path)
    held?.removeTimer(name, of: path)
    // It may have fired while the method ran.
    if !forget(name, of: path), mailboxes[path]?.firedTimers.contains(name) == true {
      removeMessages(of: path) { $0.timer == name }
    }
    guard let (delay, invocation) = timer.setting else {
      return context.cancelTimer(Self.name(of: name, path))
    }
    timers[path, default: []].insert(name)
    context.schedule(
      ActorCommand(.fire(timer: timer.name, Envelope(actor: actor, invocation: invocation))),
      after: .milliseconds(delay), name: Self.name(of: name, path))
  }

  private mutating func forget(_ timer: ExactString, of path: ExactString) -> Bool {
    guard var names = timers.removeValue(forKey: path) else { return false }
    let wasSet = names.remove(timer) != nil
    if !names.isEmpty { timers[path] = names }
    return wasSet
  }

  /// The timers whose methods have yet to run, given the machine's scheduled commands.
  func pendingTimers(_ commands: [[UInt8]]) -> [(name: String, message: Envelope)] {
    let coder = CommandCoder<ActorShard>()
    var found: [(name: String, message: Envelope)] = []
    for bytes in commands {
      guard case .fire(let name, let message) = try? coder.command(from: bytes).kind else {
        continue
      }
      found.append((name, message))
    }
    for (path, mailbox) in mailboxes {
      found += mailbox.timerMessages.map {
        ($0.timer!.text, Envelope(actor: ActorAddress(path: path), invocation: $0.invocation))
      }
    }
    return found
  }

  // MARK: Mailboxes

  private mutating func withMailbox<Value>(
    _ path: ExactString, _ change: (inout ActorMailbox) -> Value
  ) -> Value {
    var mailbox = mailboxes.removeValue(forKey: path) ?? ActorMailbox()
    defer { if mailbox.count > 0 { mailboxes[path] = mailbox } }
    return change(&mailbox)
  }

  private mutating func enqueue(_ envelope: Envelope, timer: ExactString? = nil) {
    messageCount += 1
    let path = envelope.actor.path
    let message = Message(number: messageCount, invocation: envelope.invocation, timer: timer)
    withMailbox(path) { [isUpgraded] mailbox in
      if mailbox.head == nil || isUpgraded && timer != nil {
        Effects.current?.emit(Array(path.text.utf8), type: Self.arrivalType)
      }
      mailbox.append(message, separatingTimers: isUpgraded)
    }
  }

  private mutating func removeMessages(of path: ExactString, where isRemoved: (Message) -> Bool) {
    withMailbox(path) { [isUpgraded] mailbox in
      mailbox = mailbox.filter(separatingTimers: isUpgraded) { !isRemoved($0) }
    }
  }

  /// Returns whether the message was set aside.
  private mutating func record(_ failure: MessageFailure) -> Bool {
    let path = failure.actor.path
    guard var message = mailboxes[path]?.runnable(failure.number) else { return false }
    let count = ((failure.isCrash ? message.crashes : message.failures) ?? 0) + 1
    guard count >= failure.countMax else {
      if failure.isCrash { message.crashes = count } else { message.failures = count }
      withMailbox(path) { $0.update(message) }
      return false
    }
    _ = withMailbox(path) { $0.remove(message.number) }
    messageCount += 1
    let envelope = Envelope(actor: failure.actor, invocation: message.invocation)
    held?.add(
      .init(
        number: messageCount, envelope: envelope, timer: message.timer, reason: failure.reason
      ))
    return true
  }
}

// Written out, because the macro would make every user build swift-syntax.
extension ActorShard {
  package func fastEncode(to encoder: inout FastEncoder) throws {
    try encoder.beginRecord(fieldCount: isUpgraded ? 7 : 6)
    if let held {
      encoder.beginField("held")
      try encoder.encode(held)
    }
    encoder.beginField("epoch")
    try encoder.encode(epoch)
    encoder.beginField("states")
    try encoder.encode(states)
    encoder.beginField("timers")
    try encoder.encode(timers)
    encoder.beginField("delivered")
    try encoder.encode(delivered)
    encoder.beginField("mailboxes")
    try encoder.encode(mailboxes)
    encoder.beginField("messageCount")
    try encoder.encode(messageCount)
    encoder.end()
  }

  /// Restores are rare and run on another thread, so `Codable` does them.
  package init(fastDecoding decoder: inout FastDecoder) throws { throw FastDecoder.mismatch }
}

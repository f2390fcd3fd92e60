package import CycladesState
import DequeModule
import HashTreeCollections

/// The replicated state of one shard's actors. It holds only bytes, and runs no code of the app.
package struct ActorShard: ReplicatedState, BuiltInState, FastCodable {
  struct Message: Codable {
    /// Rises with each message of the shard, from 1.
    var number: UInt64
    var invocation: Invocation
    /// The timer that made it.
    var timer: ExactString?
  }

  private struct Mailbox: Codable {
    var messages = Deque<Message>()
    var byteCount = 0
    /// Those that have a message here, so that setting another timer searches nothing.
    var firedTimers = Set<ExactString>()
  }

  /// The commit is of an earlier epoch.
  package struct Stale: Error, Codable {}

  private(set) var epoch: UInt64 = 0
  /// By type and key.
  private var states: [String: TreeDictionary<ExactString, SmallBytes>] = [:]
  /// By path, for the actors that have any.
  private var mailboxes = TreeDictionary<ExactString, Mailbox>()
  private var timers = TreeDictionary<ExactString, TreeSet<ExactString>>()
  /// By shard, the position of its last message that has arrived here.
  private var delivered: [Int: UInt64] = [:]
  private var messageCount: UInt64 = 0

  /// The name of the events that tell the leader of a mailbox that was empty. They hold its path.
  static let arrivalType = "arrival"
  private static let mailboxBytesMax = 64 << 20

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

  func state(of actor: ActorAddress) -> SmallBytes? { states[actor.type]?[ExactString(actor.key)] }

  func nextMessage(for actor: ActorAddress) -> Message? {
    hasMessages ? mailboxes[actor.path]?.messages.first : nil
  }

  var hasMessages: Bool { !mailboxes.isEmpty }
  var recipients: [ActorAddress] { mailboxes.keys.sorted().map(ActorAddress.init(path:)) }
  var actorCount: Int { states.values.reduce(0) { $0 + $1.count } }

  package mutating func apply(_ command: ActorCommand, _ context: ApplyContext) throws(Stale)
    -> SmallBytes
  {
    switch command.kind {
    case .claim:
      epoch += 1
      return SmallBytes(Reply.bytes { $0.append(littleEndian: epoch) })
    case .commit(let commit):
      // Only a planted bug commits without an epoch.
      guard commit.epoch == epoch || commit.epoch == 0 else { throw Stale() }
      apply(commit, context)
      return commit.result
    case .deliver(let source, let messages, let watched, let mailboxMax):
      for (index, envelope) in messages where index > delivered[Int(source), default: 0] {
        delivered[Int(source)] = index
        enqueue(envelope)
      }
      let full = Set((messages.map(\.envelope.actor) + watched).map(\.path)).filter { path in
        guard let mailbox = mailboxes[path] else { return false }
        return mailbox.messages.count >= mailboxMax || mailbox.byteCount >= Self.mailboxBytesMax
      }
      return SmallBytes(
        Reply.bytes { $0.append(list: full.sorted()) { $1.append(field: $0.text) } })
    case .fire(let name, let envelope):
      _ = forget(ExactString(name), of: envelope.actor.path)
      enqueue(envelope, timer: ExactString(name))
      return .empty
    }
  }

  private mutating func apply(_ commit: Commit, _ context: ApplyContext) {
    let actor = commit.actor
    if commit.consumed != 0 { consume(commit.consumed, of: actor.path) }
    if commit.deletes {
      let path = actor.path
      states[actor.type]?[ExactString(actor.key)] = nil
      for name in timers.removeValue(forKey: path) ?? [] {
        context.cancelTimer(Self.name(of: name, path))
      }
      removeMessages(of: path) { commit.discardsMessages || $0.timer != nil }
    }
    if let state = commit.state { states[actor.type, default: [:]][ExactString(actor.key)] = state }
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

  // MARK: Mailboxes

  private mutating func enqueue(_ envelope: Envelope, timer: ExactString? = nil) {
    let path = envelope.actor.path
    var mailbox = mailboxes.removeValue(forKey: path) ?? Mailbox()
    if mailbox.messages.isEmpty {
      Effects.current?.emit(Array(path.text.utf8), type: Self.arrivalType)
    }
    messageCount += 1
    mailbox.messages.append(
      Message(number: messageCount, invocation: envelope.invocation, timer: timer))
    mailbox.byteCount += envelope.invocation.byteCount
    if let timer { mailbox.firedTimers.insert(timer) }
    mailboxes[path] = mailbox
  }

  private mutating func consume(_ number: UInt64, of path: ExactString) {
    guard var mailbox = mailboxes.removeValue(forKey: path) else { return }
    if mailbox.messages.first?.number == number {
      let message = mailbox.messages.removeFirst()
      mailbox.byteCount -= message.invocation.byteCount
      if let timer = message.timer { mailbox.firedTimers.remove(timer) }
    }
    if !mailbox.messages.isEmpty { mailboxes[path] = mailbox }
  }

  private mutating func removeMessages(of path: ExactString, where isRemoved: (Message) -> Bool) {
    guard var mailbox = mailboxes.removeValue(forKey: path) else { return }
    mailbox.messages.removeAll(where: isRemoved)
    mailbox.firedTimers = Set(mailbox.messages.compactMap(\.timer))
    mailbox.byteCount = mailbox.messages.reduce(0) { $0 + $1.invocation.byteCount }
    if !mailbox.messages.isEmpty { mailboxes[path] = mailbox }
  }
}

// Written out, because the macro would make every user build swift-syntax.
extension ActorShard {
  package func fastEncode(to encoder: inout FastEncoder) throws {
    try encoder.beginRecord(fieldCount: 6)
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

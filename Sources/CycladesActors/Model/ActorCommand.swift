import CycladesState

/// A message on its way to an actor.
struct Envelope: Sendable {
  /// The name of the events that carry these.
  static let eventType = "message"

  var actor: ActorAddress
  var invocation: Invocation

  /// The size of its encoding.
  var byteCount: Int {
    actor.type.utf8.count + actor.key.utf8.count + invocation.byteCount
      + 4 * (4 + invocation.arguments.count)
  }

  func append(to output: inout Reply) {
    actor.append(to: &output)
    invocation.append(to: &output)
  }
}

extension Envelope {
  init(from input: inout ByteReader) throws {
    self.init(actor: try ActorAddress(from: &input), invocation: try Invocation(from: &input))
  }
}

// An address is not `Codable`, because that would make references to actors `Codable` too.
extension Envelope: Codable {
  init(from decoder: any Decoder) throws {
    var list = try decoder.unkeyedContainer()
    actor = ActorAddress(path: try list.decode(ExactString.self))
    invocation = try list.decode(Invocation.self)
  }

  func encode(to encoder: any Encoder) throws {
    var list = encoder.unkeyedContainer()
    try list.encode(actor.path)
    try list.encode(invocation)
  }
}

/// A run of a message that has failed.
struct MessageFailure: Sendable {
  var actor: ActorAddress
  var epoch: UInt64
  var number: UInt64
  /// The message is set aside after this many failures of the same kind.
  var countMax: UInt64
  var isCrash: Bool
  var reason: String
}

/// The reply to a delivery: the paths of full mailboxes.
struct FullMailboxes {
  var all = Set<ExactString>()
  /// Those whose first message has failed. Format 2 repeats them after the list.
  var failing = Set<ExactString>()

  var encoded: SmallBytes {
    SmallBytes(
      Reply.bytes { output in
        output.append(list: all.sorted()) { $1.append(field: $0.text) }
        for path in failing.sorted() { output.append(field: path.text) }
      })
  }
}

extension FullMailboxes {
  init(decoding bytes: SmallBytes) throws {
    self.init()
    try bytes.withBytes {
      var input = ByteReader($0)
      for _ in try input.listIndices() { all.insert(ExactString(try input.text())) }
      while !input.isAtEnd { failing.insert(ExactString(try input.text())) }
    }
  }
}

/// All that one run of a method changes.
struct Commit: Sendable {
  struct Timer {
    var name: String
    /// In milliseconds; `nil` cancels the timer.
    var setting: (delay: UInt64, invocation: Invocation)?
  }

  var actor: ActorAddress
  /// The leader's epoch; see `ActorCommand.claim`.
  var epoch: UInt64 = 0
  /// Whether the state and the timers are removed first, and also the waiting messages.
  var deletes = false, discardsMessages = false
  var state: StateChange?
  /// The number of the message that ran; 0 for a call.
  var consumed: UInt64 = 0
  var messages: [Envelope] = []
  var timers: [Timer] = []
  /// An encoded `CallResult`, which the shard returns and so keeps for a retry.
  var result = SmallBytes.empty

  var changesNothing: Bool {
    !deletes && state == nil && consumed == 0 && messages.isEmpty && timers.isEmpty
  }
}

/// The commands of an `ActorShard`. Their bytes are stored in logs.
package struct ActorCommand: Sendable {
  enum Kind {
    /// Begins an epoch, and returns it. Activations of earlier ones can no longer commit.
    case claim
    case commit(Commit)
    /// Messages from a shard. Returns the `FullMailboxes` of the recipients and `watched` actors.
    case deliver(source: UInt32, [OutgoingMessage], watched: [ActorAddress], mailboxMax: UInt64)
    case fire(timer: String, Envelope)
    /// Begins format 2, which the kinds below need. Release 0.3.0 stops at it.
    case upgrade
    /// Returns whether the message was set aside.
    case fail(MessageFailure)
    /// Retries or discards a set-aside message, and returns whether it was there.
    case resolve(UInt64, retries: Bool)
    /// See `HeldMessages.park`.
    case park([OutgoingMessage], target: UInt32, delivered: UInt64, epoch: UInt64)
  }

  let kind: Kind

  init(_ kind: Kind) { self.kind = kind }

  func append(to output: inout Reply) {
    switch kind {
    case .claim: output.append(UInt8(0))
    case .commit(let commit):
      output.append(UInt8(1))
      commit.actor.append(to: &output)
      output.append(littleEndian: commit.epoch)
      output.append(littleEndian: commit.consumed)
      let deletion: UInt8 = (commit.deletes ? 2 : 0) | (commit.discardsMessages ? 1 : 0)
      output.append(commit.state == nil ? deletion : deletion | (commit.state!.isDelta ? 12 : 4))
      if let state = commit.state { output.append(field: state.bytes) }
      output.append(field: commit.result)
      output.append(list: commit.messages) { $0.append(to: &$1) }
      output.append(list: commit.timers) { timer, output in
        output.append(field: timer.name)
        output.append(littleEndian: timer.setting?.delay ?? .max)
        timer.setting?.invocation.append(to: &output)
      }
    case .deliver(let source, let messages, let watched, let mailboxMax):
      output.append(UInt8(2))
      output.append(littleEndian: source)
      output.append(littleEndian: mailboxMax)
      Self.append(messages, to: &output)
      output.append(list: watched) { $0.append(to: &$1) }
    case .fire(let timer, let envelope):
      output.append(UInt8(3))
      output.append(field: timer)
      envelope.append(to: &output)
    case .upgrade: output.append(UInt8(4))
    case .fail(let failure):
      output.append(UInt8(5))
      failure.actor.append(to: &output)
      output.append(littleEndian: failure.epoch)
      output.append(littleEndian: failure.number)
      output.append(littleEndian: failure.countMax)
      output.append(UInt8(failure.isCrash ? 1 : 0))
      output.append(field: failure.reason)
    case .resolve(let number, let retries):
      output.append(UInt8(6))
      output.append(littleEndian: number)
      output.append(UInt8(retries ? 1 : 0))
    case .park(let messages, let target, let delivered, let epoch):
      output.append(UInt8(7))
      Self.append(messages, to: &output)
      output.append(littleEndian: target)
      output.append(littleEndian: delivered)
      output.append(littleEndian: epoch)
    }
  }

  private static func append(_ messages: [OutgoingMessage], to output: inout Reply) {
    output.append(list: messages) {
      $1.append(littleEndian: $0.index)
      $0.envelope.append(to: &$1)
    }
  }

  init(decoding bytes: RawSpan) throws {
    var input = ByteReader(bytes)
    switch try input.number(UInt8.self) {
    case 0: kind = .claim
    case 1: kind = .commit(try Self.commit(from: &input))
    case 2:
      let (source, mailboxMax): (UInt32, UInt64) = (try input.number(), try input.number())
      let messages = try Self.messages(from: &input)
      var watched: [ActorAddress] = []
      for _ in try input.listIndices() { watched.append(try ActorAddress(from: &input)) }
      kind = .deliver(source: source, messages, watched: watched, mailboxMax: mailboxMax)
    case 3: kind = .fire(timer: try input.text(), try Envelope(from: &input))
    case 4: kind = .upgrade
    case 5:
      kind = .fail(
        try MessageFailure(
          actor: ActorAddress(from: &input), epoch: input.number(), number: input.number(),
          countMax: input.number(), isCrash: input.number(UInt8.self) != 0, reason: input.text()))
    case 6: kind = try .resolve(input.number(), retries: input.number(UInt8.self) != 0)
    case 7:
      kind = try .park(
        Self.messages(from: &input), target: input.number(), delivered: input.number(),
        epoch: input.number())
    case let other: throw ReplicationError(.incompatibleVersion, "the kind \(other) is unknown")
    }
  }

  private static func messages(from input: inout ByteReader) throws -> [OutgoingMessage] {
    var messages: [OutgoingMessage] = []
    for _ in try input.listIndices() {
      messages.append(.init(index: try input.number(), envelope: try Envelope(from: &input)))
    }
    return messages
  }

  private static func commit(from input: inout ByteReader) throws -> Commit {
    var commit = Commit(actor: try ActorAddress(from: &input))
    (commit.epoch, commit.consumed) = (try input.number(), try input.number())
    let flags = try input.number(UInt8.self)
    (commit.deletes, commit.discardsMessages) = (flags & 2 != 0, flags & 1 != 0)
    if flags & 4 != 0 {
      commit.state = StateChange(bytes: try input.smallField(), isDelta: flags & 8 != 0)
    }
    commit.result = try input.smallField()
    for _ in try input.listIndices() { commit.messages.append(try Envelope(from: &input)) }
    for _ in try input.listIndices() {
      let (name, delay) = (try input.text(), try input.number(UInt64.self))
      commit.timers.append(
        .init(name: name, setting: delay == .max ? nil : (delay, try Invocation(from: &input))))
    }
    return commit
  }

  /// The bytes to propose. They are urgent, because a leader of release 0.3.0 limits the backlog of
  /// its relay, and two shards could then wait for each other.
  func encoded(key: IdempotencyKey? = nil) -> [UInt8] {
    Reply.bytes { output in
      if var key {
        key.keepsFailure = false
        ExtendedCommand.keyed(key).append(to: &output)
      }
      ExtendedCommand.urgent.append(to: &output)
      CommandCoder<ActorShard>.appendPrefix(to: &output)
      append(to: &output)
    }
  }
}

import CycladesState

/// A message on its way to an actor.
struct Envelope: Sendable {
  /// The name of the events that carry these.
  static let eventType = "message"

  var actor: ActorAddress
  var invocation: Invocation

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
  var state: SmallBytes?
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
    /// Messages from a shard, with their positions among its events. Returns those of the
    /// recipients and `watched` actors whose mailboxes are full.
    case deliver(
      source: UInt32, [(index: UInt64, envelope: Envelope)], watched: [ActorAddress],
      mailboxMax: UInt64)
    case fire(timer: String, Envelope)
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
      output.append(commit.state == nil ? deletion : deletion | 4)
      if let state = commit.state { output.append(field: state) }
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
      output.append(list: messages) {
        $1.append(littleEndian: $0.index)
        $0.envelope.append(to: &$1)
      }
      output.append(list: watched) { $0.append(to: &$1) }
    case .fire(let timer, let envelope):
      output.append(UInt8(3))
      output.append(field: timer)
      envelope.append(to: &output)
    }
  }

  init(decoding bytes: RawSpan) throws {
    var input = ByteReader(bytes)
    switch try input.number(UInt8.self) {
    case 0: kind = .claim
    case 1: kind = .commit(try Self.commit(from: &input))
    case 2:
      let (source, mailboxMax): (UInt32, UInt64) = (try input.number(), try input.number())
      var (messages, watched) = ([(index: UInt64, envelope: Envelope)](), [ActorAddress]())
      for _ in try input.listIndices() {
        messages.append((try input.number(), try Envelope(from: &input)))
      }
      for _ in try input.listIndices() { watched.append(try ActorAddress(from: &input)) }
      kind = .deliver(source: source, messages, watched: watched, mailboxMax: mailboxMax)
    case 3: kind = .fire(timer: try input.text(), try Envelope(from: &input))
    case let other: throw ReplicationError(.incompatibleVersion, "the kind \(other) is unknown")
    }
  }

  private static func commit(from input: inout ByteReader) throws -> Commit {
    var commit = Commit(actor: try ActorAddress(from: &input))
    (commit.epoch, commit.consumed) = (try input.number(), try input.number())
    let flags = try input.number(UInt8.self)
    (commit.deletes, commit.discardsMessages) = (flags & 2 != 0, flags & 1 != 0)
    if flags & 4 != 0 { commit.state = try input.smallField() }
    commit.result = try input.smallField()
    for _ in try input.listIndices() { commit.messages.append(try Envelope(from: &input)) }
    for _ in try input.listIndices() {
      let (name, delay) = (try input.text(), try input.number(UInt64.self))
      commit.timers.append(
        .init(name: name, setting: delay == .max ? nil : (delay, try Invocation(from: &input))))
    }
    return commit
  }

  /// The bytes to propose. Only a commit with messages is refused while its shard's messages back
  /// up; otherwise two shards could wait for each other.
  func encoded(key: IdempotencyKey? = nil) -> [UInt8] {
    Reply.bytes { output in
      if var key {
        key.keepsFailure = false
        ExtendedCommand.keyed(key).append(to: &output)
      }
      if !hasMessages { ExtendedCommand.urgent.append(to: &output) }
      CommandCoder<ActorShard>.appendPrefix(to: &output)
      append(to: &output)
    }
  }

  private var hasMessages: Bool {
    if case .commit(let commit) = kind { !commit.messages.isEmpty } else { false }
  }
}

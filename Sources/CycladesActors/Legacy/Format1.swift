import CycladesReplication
import CycladesState
import HashTreeCollections

// Replays and converts `ActorShard.Format.events`.

extension ActorShard {
  mutating func apply(format1 bytes: RawSpan, _ context: ApplyContext) throws -> SmallBytes {
    var (input, epoch) = (ByteReader(bytes), UInt64(0))
    let commit = try Commit(format1: &input, epoch: &epoch)
    guard epoch == self.epoch else { throw Stale() }
    try apply(commit, state: commit.state, SizeChange(), context)
    return SmallBytes(copying: commit.result)
  }

  mutating func upgrade(shardCount: Int) {
    let effects = Effects.current!
    var outbox = Outbox(
      shardCount: shardCount, after: effects.acknowledged(by: Outbox.handlerName) ?? 0)
    outbox.read(effects.events)
    _ = effects.perform(.remove(Outbox.handlerName))
    held = Held(outbox: outbox)
    mailboxes = mailboxes.mapValues { $0.filter(separatingTimers: true) { _ in true } }
  }
}

extension Commit {
  /// ```
  ///   1  type  key  epoch  consumed  flags  [state]  result  messages  timers
  /// ```
  @_lifetime(copy input) @_lifetime(input: copy input)
  init(format1 input: inout ByteReader, epoch: inout UInt64) throws {
    name = try input.fields(2)
    call = nil
    key = nil
    epoch = try input.number()
    consumed = try input.number()
    flags = CommitFlags(rawValue: try input.number())
    state = try flags.contains(.state) ? input.fieldSpan() : input.fields(0)
    result = try input.fieldSpan()
    effects = try TurnEffects(flags, listsFrom: &input)
  }
}

// A message is an event, which is retained until the handler has acknowledged it.
extension Outbox {
  static let eventType = "message"
  static let handlerName = "relay"

  static func emit(_ envelope: Envelope) {
    Effects.current?.emit(Reply.bytes(envelope.append), type: eventType)
  }

  /// Appends the messages among the events after `last`.
  mutating func read(_ events: EventLog) {
    while last < events.last {
      let found = events.read(Self.eventType, after: last, countMax: 4096)
      for event in found.events {
        var input = ByteReader(event.bytes.rawSpan)
        last = event.index - 1
        // The shard has encoded it.
        append(try! Envelope(from: &input))
      }
      last = found.through
    }
  }
}

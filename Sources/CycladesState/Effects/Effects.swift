import CycladesPaxos
package import CycladesStateMachine
import HashTreeCollections

/// A command that a timer delivers.
package struct ScheduledCommand: Sendable, DeadlineValue {
  /// As a proposer would log it.
  package let command: [UInt8]
  /// The group and slot of the command that set the timer, and an index that tells timers apart.
  package let position: CommandPosition

  var byteCount: Int { command.count }
}

/// The reply to the last command with an idempotency key.
package struct KeptReply: Sendable, DeadlineValue {
  package let sequence: UInt64
  package let reply: SmallBytes

  package init(sequence: UInt64, reply: SmallBytes) {
    self.sequence = sequence
    self.reply = reply
  }

  var byteCount: Int { reply.count }
}

/// What a machine replicates beside the app's state: events, timers and idempotency keys.
package final class Effects {
  package private(set) var events = EventLog()
  private var handlers = EventHandlers()
  private var timers = DeadlineTable<ScheduledCommand>()
  private var keys = DeadlineTable<KeptReply>()
  /// Counts the timers and keys that were set.
  private var order: UInt64 = 0
  /// Of what `apply` has emitted and scheduled under this app version; 0 for nothing.
  var digest: UInt64 = 0

  // Every command reads these. See `TypedMachine` for why they are unchecked.

  /// Why commands are refused and timers held, if the backlog of a handler is full.
  @safe @exclusivity(unchecked) private(set) var blockage: String?
  /// Set when an effect could not be recorded, which halts the machine.
  @safe @exclusivity(unchecked) var failure: String?

  /// Called inside `apply`, after each event.
  package var onEvent: (() -> Void)?
  /// Naming a type takes longer than encoding an event.
  private var originsByType: [ObjectIdentifier: EventOrigin] = [:]
  private let retentionBytes: Int
  private let encodeCommand: (Any, ApplyContext) throws -> [UInt8]

  /// The most timers that fire, and keys that expire, with one log entry.
  static let duePerEntryMax = 1024

  init(retentionBytes: Int, encodeCommand: @escaping (Any, ApplyContext) throws -> [UInt8]) {
    self.retentionBytes = retentionBytes
    self.encodeCommand = encodeCommand
  }

  private func note(_ bytes: [UInt8], _ number: UInt64) {
    digest = WireHeader.checksum(ofBody: bytes.rawSpan, cluster: digest &+ number).low
  }

  /// An estimate of the memory of the timers and idempotency keys.
  package var byteCount: Int { timers.byteCount + keys.byteCount }

  // MARK: Events

  package func emit(_ bytes: [UInt8], type: String) { emit(bytes, from: EventOrigin(name: type)) }

  func emit(_ bytes: [UInt8], as type: Any.Type) {
    let key = ObjectIdentifier(type)
    if originsByType[key] == nil { originsByType[key] = EventOrigin(type) }
    emit(bytes, from: originsByType[key]!)
  }

  private func emit(_ bytes: [UInt8], from origin: EventOrigin) {
    handlers.expect(origin.name, in: events)
    events.append(bytes, from: origin)
    note(bytes, events.last)
    handlersChanged()
    onEvent?()
  }

  /// Keeps the next events from reusing the positions, and so the handlers' keys, of events that were
  /// lost. Release 0.3.0 must not read the result.
  package func skipEventIndices() { events.addGap() }

  /// The index through which a handler has acknowledged; `nil` if there is none of that name.
  package func acknowledged(by name: String) -> UInt64? { handlers[name]?.acknowledged }

  /// Returns the reason for a refusal.
  package func perform(_ command: HandlerCommand) -> String? {
    switch command {
    case .register(let name, let type, let backlogMax):
      if let other = handlers[name]?.type, other != type {
        return "the handler \"\(name)\" is registered for \(other), not for \(type). Choose "
          + "another name, or call removeHandler"
      }
      handlers.register(name, type: type, backlogMax: backlogMax, in: events)
    case .acknowledge(let name, let index):
      handlers.acknowledge(name, through: min(index, events.last))
    case .remove(let name): handlers.remove(name)
    }
    handlersChanged()
    return nil
  }

  private func handlersChanged() {
    let released = handlers.released(in: events)
    events.trim(keeping: retentionBytes, through: released)
    blockage = handlers.blocking(events).map {
      "the event handler \"\($0.name)\" is \($0.backlogMax) events behind. Let it catch up, or "
        + "call removeHandler"
    }
  }

  // MARK: Timers

  func schedule(_ command: Any, name: String, at deadline: UInt64, _ context: ApplyContext) {
    do {
      order += 1
      let position = CommandPosition(
        group: context.group, slot: context.slot, index: UInt32(truncatingIfNeeded: order) | 1 << 31
      )
      let timer = ScheduledCommand(command: try encodeCommand(command, context), position: position)
      timers.set(.init(value: timer, deadline: deadline, order: order), for: ExactString(name))
      note(timer.command, deadline)
    } catch {
      failure = "the timer \"\(name)\" cannot be set: \(error)"
    }
  }

  /// In no particular order.
  package var pendingTimers: some Sequence<(name: String, timer: ScheduledCommand)> {
    timers.entries.lazy.map { (name: $0.key.text, timer: $0.value.value) }
  }

  package func timer(named name: String) -> (command: [UInt8], deadline: UInt64)? {
    timers.entries[ExactString(name)].map { ($0.value.command, $0.deadline) }
  }

  func cancelTimer(_ name: String) { timers.set(nil, for: ExactString(name)) }

  package var nextDeadline: UInt64? { blockage == nil ? timers.nextDeadline : nil }

  package func popTimer(dueAt time: UInt64) -> ScheduledCommand? {
    blockage == nil ? timers.pop(dueAt: time)?.value : nil
  }

  // MARK: Idempotency keys

  package func reply(for key: String, at time: UInt64) -> KeptReply? {
    keys.entries[ExactString(key)].flatMap { $0.deadline > time ? $0.value : nil }
  }

  func keep(_ reply: KeptReply, for key: String, until deadline: UInt64) {
    order += 1
    keys.set(.init(value: reply, deadline: deadline, order: order), for: ExactString(key))
  }

  /// Keeps a result that `apply` has chosen.
  package func keep(result: SmallBytes, for key: String, until deadline: UInt64) {
    keep(KeptReply(sequence: 0, reply: result), for: key, until: deadline)
  }

  package var keyByteCount: Int { keys.byteCount }

  /// What one key adds to `keyByteCount`.
  package static func byteCount(ofKey name: String, _ kept: KeptReply) -> Int {
    DeadlineTable.byteCount(of: .init(value: kept, deadline: 0, order: 0), ExactString(name))
  }

  /// Drops idempotency keys that the state keeps in its own storage.
  package func removeKeys(where isRemoved: (String) -> Bool) {
    keys = DeadlineTable(keys.entries.filter { !isRemoved($0.key.text) })
  }

  package var nextKeyExpiry: UInt64? { keys.nextDeadline }

  /// The log times of the next timer, and of that or the next key's expiry; `UInt64.max` for none.
  package var deadlines: (timer: UInt64, any: UInt64) {
    if order == 0 { return (.max, .max) }
    let timer = nextDeadline ?? .max
    return (timer, min(timer, nextKeyExpiry ?? .max))
  }

  /// Frees memory only: lookups ignore expired keys, so no log entry is made for this.
  func expireKeys(at time: UInt64) {
    for _ in 0..<Self.duePerEntryMax where keys.pop(dueAt: time) == nil { return }
  }

  // MARK: Snapshots

  /// A copy that any thread may encode.
  package struct Stored: Sendable {
    package let events: EventLog
    fileprivate var handlers: EventHandlers
    fileprivate var timers: TreeDictionary<ExactString, DeadlineTable<ScheduledCommand>.Entry>
    fileprivate var keys: TreeDictionary<ExactString, DeadlineTable<KeptReply>.Entry>
    fileprivate var order, digest: UInt64

    package func acknowledged(by name: String) -> UInt64? { handlers[name]?.acknowledged }

    /// In the order in which they were set.
    package func forEachTimer(
      _ body: (_ name: String, _ command: [UInt8], _ deadline: UInt64) throws -> Void
    ) rethrows {
      for (name, entry) in timers.sorted(by: { $0.value.order < $1.value.order }) {
        try body(name.text, entry.value.command, entry.deadline)
      }
    }

    package func hasKey(_ name: String) -> Bool { keys[ExactString(name)] != nil }

    /// In no particular order.
    package func forEachKey(_ body: (_ name: String, KeptReply, _ deadline: UInt64) throws -> Void)
      rethrows
    {
      for (name, entry) in keys { try body(name.text, entry.value, entry.deadline) }
    }

    var encoded: [UInt8] {
      Reply.bytes { output in
        output.append(littleEndian: order)
        output.append(littleEndian: digest)
        events.append(to: &output)
        handlers.append(to: &output)
        DeadlineTable.append(timers, to: &output) { timer, output in
          output.append(field: timer.command)
          output.append(littleEndian: timer.position.group)
          output.append(littleEndian: timer.position.slot)
          output.append(littleEndian: timer.position.index)
        }
        DeadlineTable.append(keys, to: &output) { kept, output in
          output.append(littleEndian: kept.sequence)
          output.append(field: kept.reply)
        }
      }
    }
  }

  /// `nil` if there has never been an effect.
  package var stored: Stored? {
    if order == 0, events.isUnused, handlers.all.isEmpty { return nil }
    return Stored(
      events: events, handlers: handlers, timers: timers.entries, keys: keys.entries, order: order,
      digest: digest)
  }

  /// Restores a new instance from a copy.
  func restore(_ stored: Stored) {
    (order, digest) = (stored.order, stored.digest)
    events = stored.events
    handlers = stored.handlers
    timers = DeadlineTable(stored.timers)
    keys = DeadlineTable(stored.keys)
    handlersChanged()
  }

  /// Restores a new instance.
  func restore(_ bytes: RawSpan) throws(StateCodingError) {
    var input = ByteReader(bytes)
    (order, digest) = (try input.number(), try input.number())
    events = try EventLog(from: &input)
    handlers = try EventHandlers(from: &input)
    timers = try DeadlineTable(from: &input) { input throws(StateCodingError) in
      ScheduledCommand(
        command: try input.field(),
        position: CommandPosition(
          group: try input.number(), slot: try input.number(), index: try input.number()))
    }
    keys = try DeadlineTable(from: &input) { input throws(StateCodingError) in
      KeptReply(sequence: try input.number(), reply: try input.smallField())
    }
    guard input.isAtEnd else { throw StateCodingError("its events and timers are malformed") }
    handlersChanged()
  }
}

extension DeadlineTable {
  fileprivate static func append(
    _ entries: TreeDictionary<ExactString, Entry>, to output: inout Reply,
    _ append: (Value, inout Reply) -> Void
  ) {
    output.append(list: entries.sorted { $0.value.order < $1.value.order }) { item, output in
      output.append(field: item.key.text)
      output.append(littleEndian: item.value.deadline)
      output.append(littleEndian: item.value.order)
      append(item.value.value, &output)
    }
  }

  fileprivate init(
    from input: inout ByteReader, _ read: (inout ByteReader) throws(StateCodingError) -> Value
  ) throws(StateCodingError) {
    var entries = TreeDictionary<ExactString, Entry>()
    for _ in try input.listIndices() {
      let name = ExactString(try input.text())
      let (deadline, order): (UInt64, UInt64) = (try input.number(), try input.number())
      entries[name] = Entry(value: try read(&input), deadline: deadline, order: order)
    }
    self.init(entries)
  }
}

package import CycladesOperations
package import CycladesState
import DequeModule

extension ActorShard: ActorRecordSource {
  package func write(to writer: inout ActorRecordWriter, effects: Effects.Stored?, shardCount: Int)
    throws
  {
    if let indexes, writer.takesIndexes {
      try writer.add(.indexCatalog(SmallBytes(encoding: indexes.catalog)))
    }
    try writeStates(to: &writer)
    try writeMessages(to: &writer, outbox: held?.outbox ?? Outbox(format1: effects, shardCount))
    if writer.types != nil { return }
    let coder = CommandCoder<ActorShard>()
    try effects?.forEachTimer { _, command, deadline in
      guard case .fire(let name, let envelope) = try coder.command(from: command).kind else {
        return
      }
      try writer.add(.timer(message: .init(envelope, timer: name), deadline: deadline))
    }
    func add(_ name: String, _ stored: SmallBytes, _ deadline: UInt64) throws {
      try writer.add(
        .idempotencyKey(name: name, result: keyedResult(stored, named: name), deadline: deadline))
    }
    try forEachSealedKey(notIn: effects, add)
    try effects?.forEachKey { name, kept, deadline in
      // The others belong to calls of the old cluster's nodes.
      if CallKey.actor(ofStoredName: name) != nil { try add(name, kept.reply, deadline) }
    }
  }

  private func writeStates(to writer: inout ActorRecordWriter) throws {
    guard format == .runs || indexes != nil || writer.types != nil else {
      return try states.forEachState { type, key, state in
        type.withBytes { type in key.withBytes { writer.beginState(type: type, key: $0) } }
        try state.write(to: &writer)
      }
    }
    for prefix in writer.types?.map(RowKey.states(ofType:)) ?? [RowKey.states] {
      try write(stateCursor(prefix: prefix), to: &writer)
    }
  }

  private func write(_ cursor: StateCursor, to writer: inout ActorRecordWriter) throws {
    var entries = try writer.takesIndexes ? entryCursor() : nil
    while try cursor.nextRow({ key, row in
      if let found = try entries?.entries(of: RowKey.actor(of: key)) {
        try writer.add(.indexEntries(found))
      }
      let path = key.extracting(droppingFirst: RowKey.states.count)
      var slash = 0
      while path.littleEndianInteger(at: slash, as: UInt8.self) ?? RowKey.slash != RowKey.slash {
        slash += 1
      }
      writer.beginState(
        type: path.extracting(first: slash), key: path.extracting(droppingFirst: slash + 1))
      // Without collections, a row ends with the state's bytes.
      let size = try? FastDecoder.reading(row) { try $0.skip(.bytes) ? $0.readCount() : nil }
      guard let size else { return try StoredState(row: row).write(to: &writer) }
      try writer.addValue(row.extracting(last: size), entryCounts: [])
    }) {}
  }

  private func writeMessages(to writer: inout ActorRecordWriter, outbox: Outbox) throws {
    let types = writer.types
    func isWanted(_ actor: ActorAddress) -> Bool { types?.contains(actor.type) ?? true }
    for actor in recipients where isWanted(actor) {
      for message in mailbox(of: actor)?.all ?? [] {
        let envelope = Envelope(actor: actor, invocation: message.invocation)
        var record = ActorRecord.Message(envelope, timer: message.timer?.text)
        record.lastFailure = message.lastFailure
        try writer.add(
          .waiting(message: record, failures: message.failures, crashes: message.crashes))
      }
    }
    for entry in held?.setAside.entries ?? [] where isWanted(entry.envelope.actor) {
      try writer.add(
        .setAside(message: .init(entry.envelope, timer: entry.timer?.text), reason: entry.reason))
    }
    for (target, queue) in outbox.queues.sorted(by: { $0.key < $1.key }) {
      for sent in queue.messages where isWanted(sent.envelope.actor) {
        try writer.add(
          .outgoing(message: .init(sent.envelope, timer: nil), target: target, index: sent.index))
      }
    }
    for (source, index) in delivered.sorted(by: { $0.key < $1.key }) {
      try writer.add(.delivered(source: source, through: index))
    }
  }
}

extension Outbox {
  fileprivate init(format1 effects: Effects.Stored?, _ shardCount: Int) {
    self.init(shardCount: shardCount, after: effects?.acknowledged(by: Self.handlerName) ?? 0)
    if let effects { read(effects.events) }
  }
}

extension StoredState: BackedUpValue {
  fileprivate func write(to writer: inout ActorRecordWriter) throws {
    try bytes.withBytes { try writer.addValue($0, entryCounts: collections.map(\.count)) }
    for tree in collections {
      // Without gaps, which Cyclades 0.4.0 refuses in an array.
      var slot = tree.firstSlot() ?? 0
      try tree.forEachLeaf { _, leaf in
        writer.beginEntry(at: slot)
        slot += 1
        try leaf.value(as: StoredState.self).write(to: &writer)
      }
    }
  }

  func converted<Value: BackedUpValue>() throws -> Value {
    var value = Value(bytes: bytes, collectionCount: collections.count)
    for (ordinal, tree) in collections.enumerated() {
      try tree.forEachLeaf { slot, leaf in
        try value.add(leaf.value(as: StoredState.self).converted(), at: slot, toCollection: ordinal)
      }
    }
    return value
  }

  mutating func add(_ entry: StoredState, at slot: Int, toCollection ordinal: Int) throws {
    try updateEntry(at: slot, ofCollection: ordinal) { $0 = entry }
  }
}

extension ActorRecord.Message {
  fileprivate init(_ envelope: Envelope, timer: String?) {
    self.init(
      type: envelope.actor.type, key: envelope.actor.key, method: envelope.invocation.method,
      arguments: Array(envelope.invocation.arguments), timer: timer)
  }

  var actor: ActorAddress { ActorAddress(type: type, key: key) }
  var invocation: Invocation { Invocation(method: method, arguments: Arguments(arguments)) }
}

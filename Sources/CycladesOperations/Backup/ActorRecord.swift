package import CycladesState

/// What a backup has of actors. Nothing in it depends on their shards, so it restores into any number.
///
/// A file is a sequence of *items*, none of which spans two parts. A field follows its 32-bit size.
///
/// ```
///   0  type  key  value      an actor's state, followed by the entries of its durable collections
///   1  record                an ActorRecord, in the encoding of states
///
///   value = bytes  u32 collections  u64 number of entries ...
///   entry = i64 slot  value, followed by the entries of its own collections
/// ```
package enum ActorRecord: Codable, Sendable {
  package struct Message: Codable, Sendable {
    package var type: String
    package var key: String
    package var method: String
    package var arguments: [SmallBytes]
    /// The name of the timer that sends it.
    package var timer: String?
    /// From format 2 on, for a message that waits.
    package var lastFailure: Failure?

    package init(type: String, key: String, method: String, arguments: [SmallBytes], timer: String?)
    {
      self.type = type
      self.key = key
      self.method = method
      self.arguments = arguments
      self.timer = timer
    }
  }

  /// The cause of a failed run, and its log time.
  package struct Failure: Codable, Sendable {
    package let time: UInt64
    package let reason: String

    package init(time: UInt64, reason: String) {
      self.time = time
      self.reason = reason
    }
  }

  /// A message in its recipient's mailbox, with its failed runs.
  case waiting(message: Message, failures: UInt64?, crashes: UInt64?)
  case timer(message: Message, deadline: UInt64)
  case setAside(message: Message, reason: String)
  case idempotencyKey(name: String, result: SmallBytes, deadline: UInt64)
  /// A message in this shard's outbox. It is a duplicate if its target has it as `delivered`.
  case outgoing(message: Message, target: Int, index: UInt64)
  case delivered(source: Int, through: UInt64)
  /// From format 2 on, before the states of a shard with indexes: which it has, and which are complete.
  case indexCatalog(SmallBytes)
  /// What the indexes have of the actor whose state is the next item.
  case indexEntries(SmallBytes)
  /// From format 2 on, if the shard's leader knew them: the types that have states in an earlier form.
  case outdatedTypes([String])

  enum Item: UInt8 { case state, record }
}

/// An actor's state, or an entry of a durable collection.
package protocol BackedUpValue {
  /// - Parameter bytes: Refers to the collections by their ordinals.
  init(bytes: SmallBytes, collectionCount: Int)
  /// The slots of a collection come in ascending order.
  mutating func add(_ entry: Self, at slot: Int, toCollection ordinal: Int) throws
}

/// A shard of actors.
package protocol ActorRecordSource: Sendable {
  func write(to writer: inout ActorRecordWriter, effects: Effects.Stored?, shardCount: Int) throws
}

/// Cuts the items of a shard into parts.
package struct ActorRecordWriter {
  private let sink: ([UInt8]) throws -> Void
  private let codec = StateCodec<ActorRecord>.codable()
  private var part = Reply()
  /// False while nodes of release 0.5.0 may have to read the backup.
  package internal(set) var takesIndexes = true
  /// If set, the backup has only the states of these types and the messages to them.
  package internal(set) var types: [String]?

  static func write(to sink: ([UInt8]) throws -> Void, _ body: (inout Self) throws -> Void) throws {
    try withoutActuallyEscaping(sink) { sink in
      var writer = Self(sink)
      try body(&writer)
      try writer.flush(above: 0)
    }
  }

  private init(_ sink: @escaping ([UInt8]) throws -> Void) { self.sink = sink }

  package mutating func add(_ record: ActorRecord) throws {
    part.append(ActorRecord.Item.record.rawValue)
    part.append(field: try codec.encode(record))
    try flush(above: PartStream.partBytes)
  }

  /// A value must follow.
  package mutating func beginState(type: RawSpan, key: RawSpan) {
    part.append(ActorRecord.Item.state.rawValue)
    part.append(sized: type)
    part.append(sized: key)
  }

  /// A value must follow.
  package mutating func beginEntry(at slot: Int) { part.append(littleEndian: Int64(slot)) }

  package mutating func addValue(_ bytes: RawSpan, entryCounts: [Int]) throws {
    part.append(sized: bytes)
    part.append(list: entryCounts) { $1.append(littleEndian: UInt64($0)) }
    try flush(above: PartStream.partBytes)
  }

  private mutating func flush(above byteCount: Int) throws {
    guard part.byteCount > byteCount else { return }
    try sink(part.bytes)
    part.removeAll()
  }
}

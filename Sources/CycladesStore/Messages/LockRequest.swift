internal import CycladesStateMachine

/// The keys that a transaction waits for in one shard.
struct LockNeed {
  enum Mode: UInt8, BinaryRecord {
    /// It will lock them.
    case lock
    /// It will use them within one log entry, as a home does.
    case use
    /// It will add them to the locks that it holds.
    case extend
  }

  var mode = Mode.lock
  /// The shard adds the keys of the transaction's claim.
  var footprint = Footprint()
}

/// A request to a shard's ``LockQueue``, from cluster version 7. It is a read, and in no log.
struct LockRequest {
  enum Action: UInt8, BinaryRecord { case join, renew, leave }

  var action = Action.join
  var ticket = Ticket()
  /// What to announce when its turn has come.
  var grant = LockGrant()
  var need = LockNeed()
}

/// The reply to a ``LockRequest``.
struct LockReply {
  enum Position: UInt8, BinaryRecord {
    case granted
    /// It waits only for locks and claims.
    case first
    /// It waits for an older waiter.
    case behind
    /// One of its keys has been locked for long.
    case stalled
    /// The queue is full, or has lost it.
    case absent
  }

  var position = Position.absent
  /// Whether it waits for more than the previous transaction of its own coordinator.
  var isContended = false
}

/// Tells a coordinator that the turn of one of its transactions has come in a shard.
package struct LockGrant: Sendable {
  package internal(set) var node: UInt32 = 0
  var shard: UInt32 = 0
  var wait = TransactionID()

  package var bytes: [UInt8] { encoded }
}

extension LockGrant: BinaryRecord {
  package init?(bytes: RawSpan) { self.init(decoding: bytes) }

  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &node)
    try reader.decode(into: &shard)
    try reader.decode(into: &wait)
  }

  func encode(to bytes: inout Reply) {
    node.encode(to: &bytes)
    shard.encode(to: &bytes)
    wait.encode(to: &bytes)
  }
}

extension LockRequest: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &action)
    try reader.decode(into: &ticket)
    try reader.decode(into: &grant)
    try reader.decode(into: &need.mode)
    try reader.decode(into: &need.footprint)
  }

  func encode(to bytes: inout Reply) {
    action.encode(to: &bytes)
    ticket.encode(to: &bytes)
    grant.encode(to: &bytes)
    need.mode.encode(to: &bytes)
    need.footprint.encode(to: &bytes)
  }
}

extension LockReply: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try reader.decode(into: &position)
    try reader.decode(into: &isContended)
  }

  func encode(to bytes: inout Reply) {
    position.encode(to: &bytes)
    isContended.encode(to: &bytes)
  }
}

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
    /// It is a batch that holds its locks in other shards.
    case resume
    /// It waits until no older waiter needs them, and holds up nobody.
    case watch
  }

  var mode = Mode.lock
  /// The shard adds the keys of the transaction's claim.
  var footprint = Footprint()
}

/// A request to a shard's ``LockQueue``, from cluster version 7. It is a read, and in no log.
struct LockRequest: TransactionStep {
  typealias Answer = LockReply
  static let kind = StepKind.queue

  enum Action: UInt8, BinaryRecord {
    case join, renew, leave
    /// Asks whether a batch that has locks here is `blocking`.
    case check
    /// Renews, and asks which of its keys are blocked.
    case explain
  }

  var action = Action.join
  var ticket = Ticket()
  /// What to announce when its turn has come.
  var grant = LockGrant()
  var need = LockNeed()

  var isWrite: Bool { false }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&action, &ticket, &grant, &need.mode)
    try coder.code(&need.footprint)
  }
}

/// The reply to a ``LockRequest``.
struct LockReply: FieldRecord {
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
    /// It holds keys for which an older or an interactive transaction waits; see ``BatchWait``.
    case blocking
  }

  var position = Position.absent
  /// Whether it waits for more than the previous transaction of its own coordinator.
  var isContended = false
  /// After `explain`, those of its keys that are locked or that older waiters need.
  var blockedKeys: [UInt64] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&position, &isContended, &blockedKeys)
  }
}

/// Tells a coordinator that the turn of one of its transactions has come in a shard.
package struct LockGrant: Sendable, FieldRecord {
  package internal(set) var node: UInt32 = 0
  var shard: UInt32 = 0
  var wait = TransactionID()

  package var bytes: [UInt8] { encoded }

  package static func decoding(_ bytes: RawSpan) -> Self? { Self(decoding: bytes) }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&node, &shard, &wait)
  }
}

internal import CycladesStateMachine

/// Runs a share and reads its loans, without locks; see ``ValidatedRead``.
struct ShareRead: TransactionStep {
  static let kind = StepKind.read

  struct Answer: FieldRecord {
    var slot: LogSlot = 0
    /// The replies to the share's commands, each after its 32-bit size.
    var replies: [UInt8] = []
    /// The ``KeyTransfer`` records of the loans.
    var values: [UInt8] = []
    /// For each command, 1 if a key is locked or may have changed; empty if the shard cannot tell.
    var marks: [UInt8] = []

    mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
      try coder.code(&slot, &replies, &values, &marks)
    }
  }

  /// The values of other shards on which the share runs.
  struct Operands: FieldRecord {
    var keys: [[UInt8]] = []
    var values: [UInt8] = []
    /// The attempt that has locked the share's own keys, if one has.
    var holder: TransactionID?

    mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
      try coder.code(&keys, &values, &holder)
    }
  }

  var share = Share()
  /// A read of the whole shard ignores transactions that were prepared after this log slot.
  var horizon = LogSlot.max
  /// Asks for marks.
  var unchangedSince: LogSlot?
  var onlyValidates = false
  /// The ID of the request's ticket, by which the slow log recognises a retry.
  var request: TransactionID?
  var loanBytesMax: UInt32 = 0
  var operands: Operands?

  var isWrite: Bool { false }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&share, &horizon, &unchangedSince, &onlyValidates)
    try coder.code(&request, &loanBytesMax, &operands)
  }
}

/// Repeats a command of one shard that has met a lock. The answer is its reply.
struct Retry: TransactionStep {
  typealias Answer = [UInt8]
  static let kind = StepKind.retry

  var ticket = Ticket()
  var horizon = LogSlot.max
  var command: [UInt8] = []
  var isWrite = true

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&ticket, &horizon, &command)
  }
}

/// Asks for a shard's size, if it is cold enough to be merged; see `ShardMeter`.
struct Measure: TransactionStep {
  typealias Answer = UInt64?
  static let kind = StepKind.measure

  private var reserved: UInt32 = 0

  var isWrite: Bool { false }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&reserved)
  }
}

/// Reads the next pieces of large values that an attempt has locked.
struct Fetch: TransactionStep, Hashable {
  static let kind = StepKind.fetch

  struct Answer: FieldRecord {
    var records: [UInt8] = []
    var next: Fetch?

    mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
      try coder.code(&records, &next)
    }
  }

  var id = TransactionID()
  /// Names staged values. If there are none, the keys are read from the shard's table.
  var number: UInt32 = 0
  var keys: [[UInt8]] = []
  /// The name that a single key gets.
  var name: [UInt8]?
  /// Where the first key continues.
  var offset: UInt64 = 0
  var field: [UInt8]?
  /// Where the scan for more keys of `--keep-together` continues.
  var cursor: UInt64?

  var isWrite: Bool { false }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &number, &keys, &name)
    try coder.code(&offset, &field, &cursor)
  }
}

/// Adds ``KeyTransfer`` records to staged values, which no command sees before the commit.
struct Stage: TransactionStep {
  typealias Answer = LogSlot
  static let kind = StepKind.stage

  var id = TransactionID()
  var number: UInt32 = 0
  /// Whether it is the first piece of an ``Upload``, which has no locks.
  var beginsUpload = false
  var records: [UInt8] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &number, &beginsUpload, &records)
  }
}

/// Applies a log entry that was too large, and has been staged as the string of the empty key.
struct Upload: FieldRecord {
  var id = TransactionID()
  var byteCount: UInt64 = 0

  /// The reply if some of its pieces are missing.
  static let incomplete: [UInt8] = [0xff]

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &byteCount)
  }
}

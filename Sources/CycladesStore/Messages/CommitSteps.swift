internal import CycladesStateMachine

/// Locks a participant's keys, and runs its share or some calls on trial.
struct Prepare: TransactionStep {
  typealias Answer = Vote
  static let kind = StepKind.prepare

  var attempt = Attempt()
  var home: UInt32 = 0
  /// The milliseconds after which the participant asks the home for the decision.
  var timeout: UInt32 = 0
  /// Whether blind writes may share their locks; see ``Footprint/orderedBy``.
  var isOrdered = false
  var loanBytesMax: UInt32 = 0
  var share = Share()
  /// In place of the share's commands. Such a prepare can be repeated, to add locks.
  var trial: Trial?

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&attempt, &home, &timeout, &isOrdered)
    try coder.code(&loanBytesMax, &share, &trial)
  }
}

/// A participant's promise to commit.
struct Vote: FieldRecord {
  var slot: UInt64 = 0
  var logTime: UInt64 = 0
  /// When the first of its keys expires.
  var validUntil = UInt64.max
  /// The shard's ``ScriptClock``, if it has locked keys that a script may use.
  var clock: UInt64 = 0
  /// The replies to the share's commands, each after its 32-bit size.
  var replies: [UInt8] = []
  /// The ``KeyTransfer`` records of the loans.
  var values: [UInt8] = []
  var trial: TrialResults?

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&slot, &logTime, &validUntil, &clock)
    try coder.code(&replies, &values, &trial)
  }
}

/// Runs the home's part, and commits the transaction if that succeeds.
struct Decide: TransactionStep {
  typealias Answer = Verdict
  static let kind = StepKind.decide

  /// When to abort one command whose parts run in several shards, because a part has failed.
  enum Undo: UInt8, BinaryRecord { case never, onError, always }

  var attempt = Attempt()
  var share = Share()
  var participants: [Participant] = []
  /// A packed ``ScriptContext`` around no command, or nothing.
  var context: [UInt8] = []
  var session: SessionCall?
  /// The time at which the first key that a participant has read expires.
  var validUntil = UInt64.max
  var undo = Undo.never
  /// Whether a script declares no keys, and may ask to run in the shard of the first that it uses.
  var mayRelocate = false
  /// For scripts: the latest ``ScriptClock`` of the participants.
  var clock: UInt64?
  var isOrdered = false
  /// In place of the share, if the program has run at the coordinator.
  var conclusion: Conclusion?

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&attempt, &share, &participants, &context)
    try coder.code(&session, &validUntil, &undo, &mayRelocate)
    try coder.code(&clock, &isOrdered, &conclusion)
  }
}

/// What the home learns of a participant's vote.
struct Participant: FieldRecord {
  var shard: UInt32 = 0
  var slot: UInt64 = 0
  var loans: [Loan] = []
  var values: [UInt8] = []
  var hasWrites = false
  /// Whether its share changes the whole shard, so that unchanged loans must be written back too.
  var replacesAll = false
  /// Only for a `SessionCall`.
  var replies: [UInt8] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&shard, &slot, &loans, &values)
    try coder.code(&hasWrites, &replacesAll, &replies)
  }
}

/// What the home needs to deduplicate a numbered transaction and cache its reply.
struct SessionCall: FieldRecord {
  /// Session, sequence and floor.
  var numbers: [UInt64] = []
  /// The hash slot of the first key, whose shard has the session.
  var slot: UInt32 = 0
  var layout = ReplyLayout()
  /// The error of a participant. It is the reply unless an earlier call was executed.
  var failure: [UInt8]?

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&numbers, &slot, &layout.codes, &failure)
  }
}

/// The home's word that a transaction has committed.
struct Verdict: FieldRecord {
  /// A slot of the home's log by which the decision was made.
  var slot: UInt64 = 0
  /// The replies to the home's share, each after its 32-bit size.
  var replies: [UInt8] = []
  /// For each participant with writes. Those of a ``Conclusion`` are not sent back to its sender.
  var writeBacks: [WriteBack] = []
  /// Of an ordered transaction, the earlier ones that some shard may not have applied yet.
  var predecessors: [TransactionID] = []
  /// Whether the home needs a commit too.
  var isUnfinished = false

  func openWrites(after conclusion: Conclusion?, home: UInt32) -> [WriteBack] {
    conclusion?.writes.filter { $0.shard != home || isUnfinished } ?? writeBacks
  }

  /// `nil` if that shard has no writes.
  func commit(of id: TransactionID, in shard: UInt32) -> Commit? {
    writeBacks.first { $0.shard == shard }.map {
      Commit(id: id, decidedAt: slot, writeBack: $0, predecessors: predecessors)
    }
  }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&slot, &replies, &writeBacks, &predecessors)
    try coder.code(&isUnfinished)
  }
}

/// Applies a participant's writes after those of their predecessors, and unlocks its keys.
struct Commit: TransactionStep {
  typealias Answer = LogSlot
  static let kind = StepKind.commit

  var id = TransactionID()
  var decidedAt: LogSlot = 0
  var writeBack = WriteBack()
  var predecessors: [TransactionID] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &decidedAt, &writeBack, &predecessors)
  }
}

/// Unlocks a participant's keys without writing.
struct Release: TransactionStep {
  typealias Answer = LogSlot
  static let kind = StepKind.release

  var id = TransactionID()
  var ticket = Ticket()
  /// Whether another attempt follows, for which the keys stay claimed.
  var keepsClaim = false

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id, &ticket, &keepsClaim)
  }
}

/// Asks the home for a decision. If there is none, it is "abort" for ever.
struct Resolve: TransactionStep {
  typealias Answer = Verdict
  static let kind = StepKind.resolve

  var id = TransactionID()

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&id)
  }
}

/// Drops decisions that all participants have applied.
struct Forget: TransactionStep {
  typealias Answer = LogSlot
  static let kind = StepKind.forget

  var ids: [TransactionID] = []
  var commits: [LogEntryID] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&ids, &commits)
  }
}

typealias LogSlot = UInt64

/// An entry of a shard's log. Steps name those that they follow, for ``SurvivingShards``.
struct LogEntryID: FieldRecord {
  var shard: UInt32 = 0
  var slot: LogSlot = 0

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&shard, &slot)
  }
}

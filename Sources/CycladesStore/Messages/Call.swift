internal import CycladesStateMachine

// The records of interactive transactions, from cluster version 6; see `InteractiveExecution`.

/// One operation of an interactive transaction in one shard.
struct Call: Hashable, FieldRecord {
  enum Kind: UInt8, BinaryRecord {
    /// Runs `bytes`, a packed command whose keys are all in this shard.
    case command
    /// TIME, PUBLISH, PUBSUB or INFO of a script. `bytes` has the name as its first argument.
    case builtIn
    /// Runs the SCAN in `bytes` for up to `count` consecutive pages.
    case scan
    /// Checks that the key of the loan has the version in `bytes`.
    case watch
    /// Reads the value of the loan, under the name in `bytes`. `count` is 1 if the transaction has
    /// changed that key.
    case lend
    /// Runs the command in `bytes`, with `values` as those of the keys of other shards in `loans`.
    case combine
    /// Gives the key of the loan a value, or else edits it with the command in `bytes`.
    case install
    /// Locks the keys that match the patterns in `loans`, which move to the first shard.
    case keepTogether
    /// From cluster version 7: advances the shard's ``ScriptClock`` past the time in `bytes`, and
    /// replies with the new time.
    case clock
    /// From cluster version 7: a large `command`, which the shard keeps. Its replays have no `bytes`.
    case retained
  }

  var kind = Kind.command
  /// Unique in the attempt, and above 0. It seeds random commands, and names staged values.
  var number: UInt32 = 0
  /// Whether it has succeeded before, and runs only for the calls that depend on it.
  var isReplay = false
  var bytes: [UInt8] = []
  var count: UInt32 = 0
  var loans: [Loan] = []
  var values: [TransferredValue] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&kind, &number, &isReplay, &bytes)
    try coder.code(&count, &loans, &values)
  }
}

/// A key's value on its way to another shard.
struct TransferredValue: Hashable, FieldRecord {
  /// The ``KeyTransfer`` records of a small value.
  var records: [UInt8] = []
  /// Of a large value, the number under which a shard has it; otherwise 0.
  var number: UInt32 = 0
  var byteCount: UInt64 = 0

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&records, &number, &byteCount)
  }
}

/// What a trial run of a call has found.
struct CallResult: FieldRecord {
  var reply: [UInt8] = []
  /// The pages of a scan, or the keys of other shards that the patterns of a SORT have named.
  var items: [[UInt8]] = []
  var value: TransferredValue?
  /// What the owners of borrowed keys must install.
  var changes: [Call] = []

  var isError: Bool { reply.first == UInt8(ascii: "-") }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&reply, &items, &value, &changes)
  }
}

/// The calls of a ``Prepare``. Without any, it only renews the locks.
struct Trial: FieldRecord {
  /// Whether the attempt has locks in this shard already.
  var isOpen = false
  /// A packed ``ScriptContext`` around no command, or nothing.
  var context: [UInt8] = []
  var calls: [Call] = []
  /// From cluster version 7, the time at which the attempt runs in its home.
  var agreedTime: UInt64?

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&isOpen, &context, &calls, &agreedTime)
  }
}

/// What the calls of a ``Trial`` have found.
struct TrialResults: FieldRecord {
  /// Of the calls that are no replays, or of the first ones if they have taken long.
  var results: [CallResult] = []
  /// The bytes by which the shard's data may grow.
  var room: UInt64 = 0

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&results, &room)
  }
}

/// The outcome of a program that has run at its coordinator.
struct Conclusion: FieldRecord {
  /// For each shard with writes, those calls as `commands`.
  var writes: [WriteBack] = []
  /// The last step in each of these shards.
  var follows: [LogEntryID] = []
  /// Only for a session.
  var reply: [UInt8] = []

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&writes, &follows, &reply)
  }
}

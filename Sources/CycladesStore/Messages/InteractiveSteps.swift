internal import CycladesStateMachine

// The records of interactive transactions, from cluster version 6; see `InteractiveTransaction`.

/// One operation of an interactive transaction in one shard.
struct Call: Hashable {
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
}

/// A key's value on its way to another shard.
struct TransferredValue: Hashable {
  /// The ``KeyTransfer`` records of a small value.
  var records: [UInt8] = []
  /// Of a large value, the number under which a shard has it; otherwise 0.
  var number: UInt32 = 0
  var byteCount: UInt64 = 0
}

/// What a trial run of a call has found.
struct CallResult {
  var reply: [UInt8] = []
  /// The pages of a scan, or the keys of other shards that the patterns of a SORT have named.
  var items: [[UInt8]] = []
  var value: TransferredValue?
  /// What the owners of borrowed keys must install.
  var changes: [Call] = []

  var isError: Bool { reply.first == UInt8(ascii: "-") }
}

/// Adds the keys of some calls to an attempt's locks, runs the calls and undoes them. Without calls
/// it only renews the locks.
struct Trial {
  var attempt = Attempt()
  var home: UInt32 = 0
  var timeout: UInt32 = 0
  /// Whether the attempt has locks in this shard already.
  var isOpen = false
  var slots = 0..<0
  /// A packed ``ScriptContext`` around no command, or nothing.
  var context: [UInt8] = []
  var calls: [Call] = []
  /// From cluster version 7, the time at which the attempt runs in its home.
  var agreedTime: UInt64?
}

/// The reply to a trial, in the `replies` of its ``StepResult``.
struct TrialResults {
  /// Of the calls that are no replays, or of the first ones if they have taken long.
  var results: [CallResult] = []
  /// The bytes by which the shard's data may grow.
  var room: UInt64 = 0
}

/// Reads the next pieces of large values. The reply has their records in `values`, and in `replies`
/// the next request, if there is one.
struct Fetch {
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
}

/// Adds ``KeyTransfer`` records to staged values, which no command sees before the commit.
struct Stage {
  var id = TransactionID()
  var number: UInt32 = 0
  /// Whether it is the first piece of an ``Upload``, which has no locks.
  var beginsUpload = false
  var records: [UInt8] = []
}

/// Applies a log entry that was too large, and has been staged as the string of the empty key.
/// The reply is that entry's.
struct Upload {
  var id = TransactionID()
  var byteCount: UInt64 = 0

  /// The reply if some of its pieces are missing.
  static let incomplete: [UInt8] = [0xff]
}

/// Commits an interactive transaction, in the log of its home.
struct Conclude {
  var id = TransactionID()
  /// For each shard with writes, those calls as `commands`.
  var writes: [WriteBack] = []
  /// The last step in each of these shards.
  var follows: [LogEntryID] = []
  /// The time at which the first of its keys expires.
  var validUntil = UInt64.max
  var session: SessionCall?
  /// Only for a session.
  var reply: [UInt8] = []
}

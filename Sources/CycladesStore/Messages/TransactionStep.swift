internal import CycladesStateMachine

/// Names one attempt at a transaction.
struct TransactionID: Hashable, Comparable {
  /// Random for each run of a reactor.
  var coordinator: UInt64 = 0
  var number: UInt64 = 0

  var digest: UInt64 { (coordinator &+ number) &* 0x9e37_79b9_7f4a_7c15 }

  static func < (a: Self, b: Self) -> Bool { (a.coordinator, a.number) < (b.coordinator, b.number) }
}

/// The priority of a transaction, which it keeps through its attempts. The older one wins.
struct Ticket: Comparable {
  var time: UInt64 = 0
  var id = TransactionID()

  static func < (a: Self, b: Self) -> Bool { (a.time, a.id) < (b.time, b.id) }
}

/// What all shards of an attempt are told.
struct Attempt {
  var id = TransactionID()
  var ticket = Ticket()
  /// The time from which TTLs count, in milliseconds since 1970.
  var time: UInt64 = 0
  /// An encoded ``CommandAuthor``, or nothing.
  var author: [UInt8] = []

  /// How far before log time an attempt may begin, in milliseconds.
  private static let lagMax: UInt64 = 250

  /// Its time, unless a shard's log time shows that it is late, or its coordinator's clock wrong.
  func plausibleTime(at logTime: UInt64) -> UInt64 {
    time < logTime && logTime - time <= Self.lagMax ? time : logTime
  }
}

/// The steps of a transaction across shards; ``TransactionCoordinator`` describes the protocol.
///
/// ```
///  | u16 code | u8 step | record |          the reply is a `StepResult`
/// ```
enum TransactionStep: UInt8 {
  case prepare, decide, commit, release
  /// Asks the home for the decision on a `TransactionID`. If there is none, it is "abort" for ever.
  case resolve
  case forget, retry, read
  /// Not part of a transaction: asks whether the shard could be merged; see `ShardMeter`.
  case measure
  /// From cluster version 6.
  case trial, fetch, stage, conclude, upload
  /// From cluster version 7. The reply to `queue` is a ``LockReply``.
  case queue, lend, combine

  var isRead: Bool {
    switch self {
    case .read, .measure, .fetch, .queue, .lend, .combine: true
    default: false
    }
  }

  static let code: UInt16 = 312
  static let headerBytes = 3

  func packed(_ record: some BinaryRecord) -> [UInt8] {
    var bytes = Reply()
    bytes.reserve(256)
    bytes.append(littleEndian: Self.code)
    bytes.append(rawValue)
    record.encode(to: &bytes)
    return bytes.bytes
  }
}

/// Locks a participant's keys, and asks for its replies and loans.
struct Prepare {
  var attempt = Attempt()
  var home: UInt32 = 0
  /// The milliseconds after which the participant asks the home for the decision.
  var timeout: UInt32 = 0
  var loanBytesMax: UInt32 = 0
  var share = Share()
}

/// What the home learns of a participant's vote.
struct Participant {
  var shard: UInt32 = 0
  var slot: UInt64 = 0
  var loans: [Loan] = []
  var values: [UInt8] = []
  var hasWrites = false
  /// Whether its share changes the whole shard, so that unchanged loans must be written back too.
  var replacesAll = false
  /// Only for a `SessionCall`.
  var replies: [UInt8] = []
}

/// Runs the home's share, and commits the transaction if that succeeds.
struct Decide {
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
  /// From cluster version 7, for scripts: the latest ``ScriptClock`` of the participants.
  var clock: UInt64?
}

/// What the home needs to deduplicate a numbered transaction and cache its reply.
struct SessionCall {
  /// Session, sequence and floor.
  var numbers: [UInt64] = []
  /// The hash slot of the first key, whose shard has the session.
  var slot: UInt32 = 0
  var layout = ReplyLayout()
  /// The error of a participant. It is the reply unless an earlier call was executed.
  var failure: [UInt8]?
}

/// Applies a participant's writes, and unlocks its keys.
struct Commit {
  var id = TransactionID()
  /// A slot of the home's log by which the decision was made.
  var decidedAt: UInt64 = 0
  var writeBack = WriteBack()
}

/// An entry of a shard's log. Steps name those that they follow, for ``SurvivingShards``.
struct LogEntryID {
  var shard: UInt32 = 0
  var slot: UInt64 = 0
}

/// Drops decisions that all participants have applied.
struct Forget {
  var ids: [TransactionID] = []
  var commits: [LogEntryID] = []
}

/// Unlocks a participant's keys without writing.
struct Release {
  var id = TransactionID()
  var ticket = Ticket()
  /// Whether another attempt follows, for which the keys stay claimed.
  var keepsClaim = false
}

/// Repeats a command of one shard that has met a lock.
struct Retry {
  var ticket = Ticket()
  /// A read of the whole shard ignores transactions that were prepared after this log slot.
  var horizon = UInt64.max
  var command: [UInt8] = []
}

/// Reads without locks, or validates such a read; see ``ValidatedRead``.
struct ShareRead {
  var share = Share()
  var horizon = UInt64.max
  /// The log slot of the read to validate.
  var unchangedSince: UInt64?
  /// From cluster version 7, the ID of the request's ticket.
  var request: TransactionID?
}

/// Reads the loans of a share, or runs its command on those of other shards; see ``CombinedRead``.
struct LoanRead {
  var share = Share()
  var request = TransactionID()
  var loanBytesMax: UInt32 = 0
  var borrowed: [[UInt8]] = []
  /// The ``KeyTransfer`` records of the borrowed keys.
  var values: [UInt8] = []
}

/// A shard's reply to a step.
struct StepResult {
  /// The values 0 and 1 begin returned commands.
  enum Status: UInt8, BinaryRecord {
    case ok = 2
    /// A key is locked, or claimed by an older transaction.
    case conflict
    /// A key has been locked for long, so waiting for it must not hold up other keys.
    case stalled
    /// The shard does not own a key. `keys` has its patterns of `--keep-together`.
    case moved
    /// The attempt is aborted, because a participant has stopped waiting for it.
    case aborted
    /// The loans have `number` bytes, which is above their limit.
    case oversized
    /// Nothing is committed, and `replies` is the whole reply to the client.
    case failed
    /// Nothing is committed, because a part of the command has replied with an error.
    case undone
    /// A command uses `keys` that are not among its arguments.
    case needsKeys
    /// Loans would not do: a value is large, or a script uses undeclared keys of other shards. Of a vote,
    /// `number` is the size of the loans.
    case needsCalls
    /// Younger transactions have a key, so this one may keep its locks and try again.
    case waiting
    /// A commit has done a part of its work, and must be sent again.
    case unfinished
  }

  var status = Status.ok
  /// The log slot of the step, or the last one before a read.
  var slot: UInt64 = 0
  /// The replies to the share's commands, each after its 32-bit size.
  var replies: [UInt8] = []
  /// The lent values. Of a validation, one byte for each command: 1 if it must be read again.
  var values: [UInt8] = []
  var keys: [[UInt8]] = []
  /// Of a vote, its log time.
  var number: UInt64 = 0
  var validUntil = UInt64.max
  var writeBacks: [WriteBack] = []
  /// From cluster version 7, the shard's ``ScriptClock`` when it locked keys that a script may use.
  var clock: UInt64 = 0

  static func failed(_ reply: [UInt8]) -> Self { Self(status: .failed, replies: reply) }
  static let malformed = failed(Array("-ERR malformed transaction\r\n".utf8))
}

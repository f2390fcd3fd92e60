internal import CycladesStateMachine

/// The error replies of a shard whose wording depends on the cluster version.
///
/// A reply is part of the replicated state: sessions cache it, and a script can store it. So a
/// message may change only with a new ``ClusterVersion``.
enum ShardError: Equatable {
  case keyTooLong
  case replyTooLong
  case batchRepliesTooLong
  case repeatedKeys
  case patternTooSlow
  case sortTooCostly
  case sortResultTooLarge
  case streamNotDumpable
  case streamNamesTooLong
  case transactionTooCostly
  case transactionBudgetSpent
  case unknownSession
  case staleSequence
  case sessionWindowFull
  case replyLost
  case scriptKeyUndeclared
  case scriptMayNotPublish
  case scriptNeedsAllShards(command: String)
  case scriptReplyTooLong
  case corruptMigration(RecordError)

  func message(for version: ClusterVersion) -> String {
    !version.has(.rewordedErrors) ? version1Message : message
  }

  private var message: String {
    switch self {
    case .keyTooLong: "ERR the key is longer than the limit of 512 KiB"
    case .replyTooLong:
      "ERR the reply is longer than the size limit (proto-max-bulk-len); request less data at a "
        + "time"
    case .batchRepliesTooLong:
      "ERR the replies to earlier commands of this batch reached the size limit; not executed. "
        + "Request less data at a time"
    case .repeatedKeys:
      "ERR the command names the same large keys too many times; name each key once"
    case .patternTooSlow:
      "ERR matching the pattern needs too much backtracking; use a simpler pattern"
    case .sortTooCostly:
      "ERR the sort needs too many key lookups; use LIMIT, or fewer BY and GET patterns"
    case .sortResultTooLarge:
      "ERR the list that SORT would store exceeds the size limit (proto-max-bulk-len); use LIMIT"
    case .streamNotDumpable: "ERR DUMP does not support streams; copy them with 'cyclades backup'"
    case .streamNamesTooLong:
      "ERR the names of the group and the consumer together exceed the limit of 1 KiB"
    case .transactionTooCostly:
      "EXECABORT Transaction discarded: its commands would scan more than the limit of 1 GiB; "
        + "split it into smaller transactions"
    case .transactionBudgetSpent:
      "ERR the commands of the transaction have exceeded its work limit; this one was not "
        + "executed. Use smaller transactions"
    case .unknownSession:
      "NOSESSION the session is unknown to this shard or was evicted; not executed. Open a new "
        + "session"
    case .staleSequence:
      "STALESEQUENCE the sequence number is below the session's acknowledged floor; not executed"
    case .sessionWindowFull:
      "WINDOWFULL a session may have at most \(StoreLimits.sessionWindowMax) unacknowledged "
        + "commands; not executed. Acknowledge earlier replies first"
    case .replyLost:
      "REPLYLOST the command was executed exactly once, but its reply is no longer cached"
    case .scriptKeyUndeclared: "NOPERM the script may only access the keys passed in KEYS"
    case .scriptMayNotPublish: "NOPERM the script has no permission to publish"
    case .scriptNeedsAllShards(let command):
      "ERR '\(command)' needs all shards, so a script can call it only in a cluster with one "
        + "shard"
    case .scriptReplyTooLong:
      "ERR the reply is longer than a script's remaining memory and steps allow; request less "
        + "data at a time"
    case .corruptMigration(let error):
      "ERR a part of the slot migration is corrupt: \(error.description)"
    }
  }
}

extension Reply {
  mutating func append(_ error: ShardError, _ version: ClusterVersion) {
    appendError(error.message(for: version))
  }
}

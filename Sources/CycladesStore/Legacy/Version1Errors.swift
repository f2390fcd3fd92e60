// The error texts of cluster version 1. They must never change: audits compare the replies
// of replayed entries. Those of scripts are in `CSources/Script/errors.c`.

extension ShardError {
  var version1Message: String {
    switch self {
    case .keyTooLong: "ERR a key may have 512 KiB, and this one has more"
    case .replyTooLong:
      "ERR the reply is longer than the longest value may be; ask for less at a time"
    case .batchRepliesTooLong:
      "ERR the replies to commands sent together are too long: ask for less at a time"
    case .repeatedKeys:
      "ERR the command names the same keys again and again: name each of them once"
    case .patternTooSlow: "ERR it would take too long to match the pattern"
    case .sortTooCostly: "ERR the sort would look for too many values: use LIMIT, or fewer patterns"
    case .sortResultTooLarge: "ERR the list would have more than the longest value may"
    case .streamNotDumpable: "ERR a stream is not dumped: copy it with 'cyclades backup'"
    case .streamNamesTooLong: "ERR the names of a group and a consumer may have 1 KiB together"
    case .transactionTooCostly:
      "EXECABORT Transaction discarded: its commands go through more data than those of one may"
    case .transactionBudgetSpent:
      "ERR the commands of the transaction go through more data than those of one may"
    case .unknownSession: "NOSESSION the session is not known to this shard; not executed"
    case .staleSequence:
      "STALESEQUENCE the command was acknowledged or given up before; not executed"
    case .sessionWindowFull:
      "WINDOWFULL a session has at most 1024 commands without acknowledgement; not executed"
    case .replyLost: "REPLYLOST the command was executed, once; its reply was too large to be kept"
    case .scriptKeyUndeclared: "NOPERM the script may use no keys but those that it is given"
    case .scriptMayNotPublish: "NOPERM a script of this user may not publish"
    case .scriptNeedsAllShards(let command):
      "ERR '\(command)' concerns all shards and cannot be part of a script"
    case .scriptReplyTooLong: "ERR the reply is longer than a script has room for"
    case .corruptMigration(let error):
      "ERR a snapshot's part holds \(error.kind.version1Text), before byte \(error.offset)"
    }
  }
}

extension RecordError.Kind {
  /// Only migration records reach a reply, so the kinds that only snapshots have need no old text.
  fileprivate var version1Text: String {
    switch self {
    case .truncated: "half a record"
    case .unknownRecord: "a record of no kind"
    case .invalidKey: "a key with impossible values"
    case .mismatchedPiece: "a piece that does not fit"
    case .invalidItems: "items that are none"
    case .invalidSession: "a session that cannot be"
    case .invalidWatch: "a watched key that cannot be"
    default: rawValue
    }
  }
}

extension MapError {
  var version1Message: String {
    switch self {
    case .badOrigin: "a cluster has one origin, a number above 1"
    case .missingNodeID: "a change of the nodes names one by its number"
    case .badWeight: "a weight is from 0 to 100"
    case .tooFewNodes(let id): "too few nodes are left for what node \(id) holds"
    case .badReplacement(let id): "there is no other node \(id)"
    case .notDrained(let id): "drain node \(id) first, so that others hold what it has"
    case .badArguments(let change): "'\(change)' takes other numbers"
    case .badSplit(let split):
      "shard \(split.source) cannot give slots from \(split.slot) on to \(split.target)"
    }
  }
}

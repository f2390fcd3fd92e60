/// The first byte of a notice: a best-effort broadcast between nodes, outside the log.
///
/// The raw values are part of the wire format. A node ignores kinds that it does not know.
enum NoticeKind: UInt8 {
  /// A message of PUBLISH.
  case message = 0
  /// A message of SPUBLISH.
  case shardMessage = 2
  /// Commands per second for each shard.
  case shardLoad = 0x44
  /// The value of `notify-keyspace-events`.
  case keyspaceEventConfig = 0x45
  /// Subscriber counts.
  case subscriptions = 0x4c
  /// A node is short of memory or disk space, or no longer is.
  case memory = 0x4d
  /// A shard split is complete.
  case split = 0x53
  /// Script lookups and SCRIPT FLUSH.
  case scripts = 0x54
  /// A node's choice of master and its suspicions, as a sentinel.
  case sentinel = 0x60
  /// The revision of the stored users that a node enforces.
  case users = 0x61
  /// Entries of ACL LOG.
  case denials = 0x62
  /// A query of other nodes, or an answer to one.
  case query = 0x6d
  /// The values of CONFIG SET.
  case settings = 0x6e
  /// Commands for MONITOR, or a request for them.
  case monitor = 0x6f
  /// The turn of blocked clients has come.
  case turn = 0x69
  /// The cluster map has a new epoch.
  case mapEpoch = 0x70
  /// A reactor is too busy to take more load.
  case busy = 0x71
  /// As `turn`, with the key that each client may take from.
  case grantedTurn = 0x72
  /// A client whose transactions keep failing reserves its watched keys, or releases them.
  case watchReservation = 0x73
  /// A node's eviction lags behind the writes, or no longer does.
  case evictionLag = 0x74
  /// The turn of a transaction has come in a lock queue.
  case lockGrant = 0x75

  /// The kind of a notice; `nil` if it is empty or of an unknown kind.
  init?(of notice: RawSpan) {
    guard notice.byteCount > 0 else { return nil }
    self.init(rawValue: notice.byte(at: 0))
  }
}

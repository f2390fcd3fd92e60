import CycladesStore

// What a client may wait for.

extension Client {
  /// Why parsing stands still.
  enum Pause {
    case none
    /// Too much is owed to the client, or it takes replies too slowly.
    case window
    /// A command waits for the connection's others in this group.
    case order(group: UInt32, ProgramOrder.Kind)
    /// Later commands depend on one that is not answered yet.
    case awaited
    /// The command at hand may wait for ever, and nothing else may with it.
    case replies
    /// The command at hand needs what other nodes may know, and this one does not yet.
    case news
    /// CLIENT PAUSE holds the next command back.
    case suspended
  }

  /// A command whose reply takes more than passing on what the shard says, and behind which nothing
  /// is started.
  enum Awaited {
    /// WATCH: the shard answers versions, which go into the transaction with the keys.
    case watch(sequence: UInt64, keys: [[UInt8]])
    /// EXEC: commands of the server's are part of the transaction.
    case transaction(sequence: UInt64, PendingTransaction)
    /// A pop that waits for something to pop.
    case pop(BlockedPop)
    /// CYCLADES EXPORT: the shard is copied when its leader is known to lead.
    case export(sequence: UInt64, group: UInt32)
    /// Other reactors of the node, or the group of the cluster map, have to do their part.
    case others(sequence: UInt64)

    var sequence: UInt64 {
      switch self {
      case .watch(let sequence, _), .transaction(let sequence, _), .export(let sequence, _),
        .others(let sequence):
        sequence
      case .pop(let pop): pop.sequence
      }
    }
  }
}

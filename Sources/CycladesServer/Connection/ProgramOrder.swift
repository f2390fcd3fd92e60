import CycladesStore

/// Keeps a connection's commands to each shard in the order in which they were sent.
///
/// The log orders writes. Reads bypass the log, so two cases need care: a read after a pending
/// write of the same connection goes through the log too (or waits, if it covers all keys), and a
/// write after a pending read waits for that read. Commands for different shards are concurrent; a
/// client that needs them ordered awaits the first reply.
struct ProgramOrder {
  /// The kind of a command.
  enum Kind {
    case write
    case read
    /// A read that never goes through the log; see `Command.avoidsLog`.
    case unloggedRead

    init(_ command: Command) {
      self = !command.isReadOnly ? .write : command.avoidsLog ? .unloggedRead : .read
    }
  }

  /// How a command may be submitted now.
  enum Path {
    case read
    case write
    /// It must wait for the connection's pending commands.
    case hold
  }

  /// Pending commands per group; a group never has both kinds.
  private var reads: [UInt32]
  private var writes: [UInt32]
  /// Splits in whose source shard this connection still has pending commands.
  private var splits: [(from: UInt32, to: UInt32)] = []

  init(groups: Int) {
    reads = [UInt32](repeating: 0, count: groups)
    writes = reads
  }

  /// Decides how the next command for a group may be submitted.
  func path(for group: UInt32, _ kind: Kind) -> Path {
    if !splits.isEmpty, splits.contains(where: { $0.to == group }) { return .hold }
    switch kind {
    case .write: return reads[Int(group)] == 0 ? .write : .hold
    case .read: return writes[Int(group)] == 0 ? .read : .write
    case .unloggedRead: return writes[Int(group)] == 0 ? .read : .hold
    }
  }

  /// Records that a command was submitted.
  mutating func began(_ pending: PendingCommand) {
    if pending.isWrite { writes[Int(pending.group)] += 1 } else { reads[Int(pending.group)] += 1 }
  }

  /// Records that a command has completed.
  mutating func ended(_ pending: PendingCommand) {
    if pending.isWrite { writes[Int(pending.group)] -= 1 } else { reads[Int(pending.group)] -= 1 }
    if !splits.isEmpty { splits = splits.filter { isBusy($0.from) } }
  }

  private func isBusy(_ group: UInt32) -> Bool { reads[Int(group)] + writes[Int(group)] > 0 }

  /// Records a split. Commands for the target wait for those pending in the source, which may be
  /// redirected to the target.
  mutating func recordSplit(from source: UInt32, to target: UInt32) {
    if isBusy(source) { splits.append((source, target)) }
  }
}

import CycladesStore

/// Keeps a connection's commands in the order in which they were sent.
///
/// A shard's log orders writes. Reads bypass the log, so two cases need care: a read after a pending
/// write of the same connection goes through the log too (or waits, if it covers all keys), and a
/// write after a pending read waits for that read.
///
/// On the plain port, commands are in flight to one shard at a time. A command for another one waits,
/// or goes through the ``CommandSequencer``. On the cluster port, and with `--pipeline-order shard`,
/// commands for different shards are concurrent.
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

  private struct Group {
    /// Pending commands; a group never has both kinds.
    var (reads, writes): (UInt32, UInt32) = (0, 0)
    /// The sequence of the latest command that the group has completed.
    var lastCompleted: UInt64 = 0
  }

  /// The path of the connection's latest published messages.
  var messagePath = MessagePath.idle
  private var groups: [Group] = []
  /// The commands that are in flight to groups, and those that the sequencer has.
  private(set) var (directCount, sequencedCount) = (0, 0)
  /// Splits in whose source shard this connection still has pending commands.
  private var splits: [(from: UInt32, to: UInt32)] = []

  /// Decides how the next command for a group may be submitted.
  ///
  /// - Parameter isStrict: whether the order holds across shards.
  func path(for destination: Destination, _ kind: Kind, isStrict: Bool = false) -> Path {
    guard case .shard(let group) = destination else { return .write }
    if sequencedCount > 0 || isStrict && directCount > pendingCount(in: group) { return .hold }
    if !splits.isEmpty, splits.contains(where: { $0.to == group }) { return .hold }
    let pending = group < groups.count ? groups[Int(group)] : Group()
    switch kind {
    case .write: return pending.reads == 0 ? .write : .hold
    case .read: return pending.writes == 0 ? .read : .write
    case .unloggedRead: return pending.writes == 0 ? .read : .hold
    }
  }

  /// Records that a command was submitted.
  mutating func began(_ pending: PendingCommand) {
    guard case .shard(let group) = pending.destination else { return sequencedCount += 1 }
    let index = Int(group)
    if groups.count <= index { groups += repeatElement(Group(), count: index + 1 - groups.count) }
    if pending.isWrite { groups[index].writes += 1 } else { groups[index].reads += 1 }
    directCount += 1
  }

  /// Records that a command has completed, or without a sequence that its group has deferred it.
  mutating func ended(_ pending: PendingCommand, sequence: UInt64 = 0) {
    guard case .shard(let group) = pending.destination else { return sequencedCount -= 1 }
    let index = Int(group)
    if pending.isWrite { groups[index].writes -= 1 } else { groups[index].reads -= 1 }
    groups[index].lastCompleted = max(groups[index].lastCompleted, sequence)
    directCount -= 1
    if !splits.isEmpty { splits = splits.filter { pendingCount(in: $0.from) > 0 } }
  }

  func pendingCount(in group: UInt32) -> Int {
    group < groups.count ? Int(groups[Int(group)].reads + groups[Int(group)].writes) : 0
  }

  /// Whether a group has completed a later command than one that it has deferred.
  func isOvertaken(_ sequence: UInt64, in group: UInt32) -> Bool {
    group < groups.count && groups[Int(group)].lastCompleted > sequence
  }

  /// Records a split. Commands for the target wait for those pending in the source, which may be
  /// redirected to the target.
  mutating func recordSplit(from source: UInt32, to target: UInt32) {
    if pendingCount(in: source) > 0 { splits.append((source, target)) }
  }
}

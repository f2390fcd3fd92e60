import CycladesStore

/// Keeps the commands of one connection to one shard in the order they were sent.
///
/// The log keeps writes in order by itself. Reads travel beside the log, so two cases need care:
/// a read behind an unfinished write of its own connection goes through the log as well, or waits when
/// it is about all keys, and a write behind an unfinished read waits until that read is answered.
/// Commands for different shards are concurrent: a client that needs an order between them awaits the
/// reply.
struct ProgramOrder {
  /// What kind of command asks.
  enum Kind {
    case write
    case read
    /// A read that does not go through the log; see ``Command/avoidsLog``.
    case unloggedRead

    init(_ command: Command) {
      self = !command.isReadOnly ? .write : command.avoidsLog ? .unloggedRead : .read
    }
  }

  /// How a command may be sent now.
  enum Passage {
    case read
    case write
    /// Not yet: commands of this connection of the other kind are unfinished in that group.
    case hold
  }

  /// Unfinished commands per group; a group never has both kinds.
  private var reads: [UInt32]
  private var writes: [UInt32]
  /// Shards that got keys of others in which commands of this connection are still under way.
  private var handovers: [(from: UInt32, to: UInt32)] = []

  init(groups: Int) {
    reads = [UInt32](repeating: 0, count: groups)
    writes = reads
  }

  /// Decides how the next command for a group may be sent.
  func passage(for group: UInt32, _ kind: Kind) -> Passage {
    if !handovers.isEmpty, handovers.contains(where: { $0.to == group }) { return .hold }
    switch kind {
    case .write: return reads[Int(group)] == 0 ? .write : .hold
    case .read: return writes[Int(group)] == 0 ? .read : .write
    case .unloggedRead: return writes[Int(group)] == 0 ? .read : .hold
    }
  }

  /// Notes a command that was sent.
  mutating func began(_ pending: PendingCommand) {
    if pending.isWrite { writes[Int(pending.group)] += 1 } else { reads[Int(pending.group)] += 1 }
  }

  /// Notes that a command was answered.
  mutating func ended(_ pending: PendingCommand) {
    if pending.isWrite { writes[Int(pending.group)] -= 1 } else { reads[Int(pending.group)] -= 1 }
    if !handovers.isEmpty { handovers = handovers.filter { isBusy($0.from) } }
  }

  private func isBusy(_ group: UInt32) -> Bool { reads[Int(group)] + writes[Int(group)] > 0 }

  /// Notes that one group got keys of another: commands for it wait until those that were sent to the
  /// other, and may come back for it, are answered.
  mutating func handOver(from source: UInt32, to target: UInt32) {
    if isBusy(source) { handovers.append((source, target)) }
  }
}

import CycladesReplication
import CycladesStore
import CycladesTransport

/// Commands that a shard returned because their keys have left it, while it is not decided yet that
/// another one has them: that takes a few milliseconds.
struct ReturnedCommands {
  struct Waiting {
    let context: RequestContext
    let command: ReturnedCommand
    let since: Instant
  }

  /// In the order in which they came back, which is that in which they were sent.
  var waiting: [Waiting] = []
  /// True while somebody will look at them.
  var isWatched = false
}

/// Which shard has which slots, as this node knows it, and what becomes of commands when that changes.
///
/// A client is not to notice. What was sent to a shard that has lost the keys comes back, and is taken
/// to the one that got them, in order: first what came back, then what comes from now on, for which a
/// connection waits until nothing of its own is under way in the old shard (`ProgramOrder`).
extension StoreNode {
  private static let watchInterval = Duration.milliseconds(1)
  /// What a notice among nodes begins with that is about a split.
  private static let mark: UInt8 = 0x53

  /// Takes in what a shard did not carry out; false when the reply is a real one.
  func takeBack(_ context: RequestContext, _ reply: RawSpan) -> Bool {
    guard reply.byteCount > 0, reply.byte(at: 0) == 0, let command = ReturnedCommand(reply) else {
      return false
    }
    statistics.returnedCommands += 1
    if let owner = heir(of: command) {
      bring(command, to: owner, context)
    } else {
      returned.waiting.append(.init(context: context, command: command, since: reactor.now))
      watchReturned()
    }
    return true
  }

  /// The shard that is known to have taken over what a command was returned for.
  private func heir(of command: ReturnedCommand) -> Int? {
    let owner = table.shard(of: command.slot)
    return owner == command.shard || isOvertaken(command) ? nil : owner
  }

  private func isOvertaken(_ command: ReturnedCommand) -> Bool {
    rebalancer?.map?.isOvertaken(command) ?? false
  }

  /// Brings a command to the shard that has its keys: through the log, where it stays behind those that
  /// were sent before it, or which none were, for it waited for them.
  private func bring(_ command: ReturnedCommand, to owner: Int, _ context: RequestContext) {
    if command.avoidsLog {
      host.read(UInt32(owner), context, command.packed.rawSpan)
    } else {
      host.write(UInt32(owner), context, command.packed.rawSpan)
    }
  }

  private func watchReturned() {
    guard !returned.isWatched else { return }
    returned.isWatched = true
    _ = reactor.schedule(after: Self.watchInterval) { [weak self] in
      guard let self else { return }
      returned.isWatched = false
      learnSplits()
      giveUpReturned()
      if !returned.waiting.isEmpty { watchReturned() }
    }
  }

  /// Tells those who waited as long as for a leader, or for a split that was cancelled, that nothing was done.
  private func giveUpReturned() {
    let now = reactor.now
    let isLate = { (one: ReturnedCommands.Waiting) in
      now - one.since > self.configuration.patience || self.isOvertaken(one.command)
    }
    guard returned.waiting.contains(where: isLate) else { return }
    let late = returned.waiting.filter(isLate)
    returned.waiting.removeAll(where: isLate)
    var refusal = Reply()
    refusal.appendError("TRYAGAIN the shard of this key is being split; not executed")
    for one in late { completed(one.context, .done, refusal.bytes.rawSpan) }
  }

  /// Looks at the map of the cluster, if it has changed.
  func learnSplits() {
    guard let map = rebalancer?.map, map.splits != table.splits else { return }
    // Another node may have said earlier what the map says now, or will say soon.
    var splits = map.splits
    for index in splits.indices where isKnownToBeDone(splits[index]) { splits[index].isDone = true }
    if splits != table.splits { adopt(splits) }
  }

  /// Whether this node knows that the target of a split has its slots.
  func isKnownToBeDone(_ split: SlotTable.Split) -> Bool {
    table.splits.contains { $0.isDone && $0.isSame(as: split) }
  }

  /// The target of a split has its slots: that is in its log. Has all nodes know at once what the map will say in a
  /// moment.
  func spread(_ split: SlotTable.Split) {
    let notice = Self.notice(of: split)
    host.notify(notice.rawSpan)
    _ = heardOfSplit(notice.rawSpan)
  }

  private static func notice(of split: SlotTable.Split) -> [UInt8] {
    var notice = Reply()
    notice.append(mark)
    notice.append(littleEndian: UInt16(split.target))
    notice.append(littleEndian: split.round)
    return notice.bytes
  }

  /// Takes in what another node told; false when it is about something else.
  func heardOfSplit(_ notice: RawSpan) -> Bool {
    guard notice.byteCount > 0, notice.byte(at: 0) == Self.mark else { return false }
    learnSplits()
    let notice = [UInt8](copying: notice)
    var splits = table.splits
    if let index = splits.firstIndex(where: { !$0.isDone && Self.notice(of: $0) == notice }) {
      splits[index].isDone = true
      adopt(splits)
    }
    return true
  }

  private func adopt(_ splits: [SlotTable.Split]) {
    let known = table.splits.filter(\.isDone).map(\.target)
    table = SlotTable(foundingCount: table.foundingCount, splits: splits)
    let new = splits.filter { $0.isDone && !known.contains($0.target) }
    guard !new.isEmpty else { return }
    for split in new {
      for client in clients.byAge {
        client.order.handOver(from: UInt32(split.source), to: UInt32(split.target))
      }
    }
    let back = returned.waiting
    returned.waiting = []
    for one in back {
      if let owner = heir(of: one.command) {
        bring(one.command, to: owner, one.context)
      } else {
        returned.waiting.append(one)
      }
    }
    for split in new { retryPops(of: UInt32(split.source)) }
  }

  /// A command for a whole shard, as one that has given slots away takes it.
  func wide(_ packed: [UInt8], for shard: UInt32) -> [UInt8] {
    table.cut(of: Int(shard)).map { PackedCommand.wide(packed, end: $0) } ?? packed
  }
}

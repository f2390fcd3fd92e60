internal import CycladesStateMachine

/// What a shard records while its log is replayed for a recovery from quorum loss.
final class LogReplay {
  /// Later entries are ignored.
  let lastSlot: UInt64
  /// The log cannot be cut before this slot: it is in a snapshot, or has moved slots.
  var floor: UInt64?
  private(set) var dependencies: [(slot: UInt64, other: LogEntryID)] = []

  init(through lastSlot: UInt64) { self.lastSlot = lastSlot }

  func note(_ slot: UInt64, follows other: LogEntryID) { dependencies.append((slot, other)) }

  func admits(_ slot: UInt64) -> Bool {
    if floor == nil { floor = max(slot, 1) - 1 }
    return slot <= lastSlot
  }
}

/// Keeps transactions whole when the last entries of some shards' logs are lost with their quorums.
///
/// A survivor has a prefix of each log, which may have a decision without a prepare, or a commit
/// without the decision. Each step names the entries that it follows, so the logs can be cut back to
/// where none is missing. From there the usual ``TransactionRecovery`` applies.
package struct SurvivingShards {
  /// By shard, its state and the last slot of its log.
  private let shards: [UInt32: (store: StoreShard, last: UInt64)]

  package init(_ shards: [UInt32: (store: StoreShard, last: UInt64)]) { self.shards = shards }

  /// The last slot to keep of each log that must be cut, and whether that makes all transactions whole.
  package var cut: (lastSlots: [UInt32: UInt64], isWhole: Bool) {
    var (ends, isWhole, hasChanged) = (shards.mapValues(\.last), true, true)
    while hasChanged {
      hasChanged = false
      for (number, (store, _)) in shards {
        guard let replay = store.replay,
          let broken = replay.dependencies.first(where: {
            $0.other.slot > ends[$0.other.shard] ?? .max
          }),
          broken.slot <= ends[number]!
        else { continue }
        guard broken.slot > replay.floor ?? 0 else {
          isWhole = false
          continue
        }
        (ends[number], hasChanged) = (broken.slot - 1, true)
      }
    }
    return (ends.filter { $0.value < shards[$0.key]!.last }, isWhole)
  }

  /// Applies the decided transactions that are still prepared, for an export.
  package func commitDecided() {
    for (number, (store, last)) in shards {
      store.participant.commitDecided(group: number, slot: last) { shards[$0]?.store.participant }
    }
  }
}

extension StoreShard {
  /// Prepares a new shard for ``SurvivingShards``. It ignores the entries after `lastSlot`.
  package func beginReplay(through lastSlot: UInt64 = .max) {
    replay = LogReplay(through: lastSlot)
  }
}

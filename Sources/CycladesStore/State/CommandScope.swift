/// What the current command may use besides its declared keys, and what it has missed.
final class CommandScope {
  /// The shard's slots by the word of the coordinator, while the home's share runs.
  var slots: Range<Int>?
  var borrowed: Set<[UInt8]> = []
  /// Makes a write draw the same random numbers in its trial run and at commit.
  var seed: UInt64?
  /// Whether a committed write is being applied, which no limit may stop.
  var isCommitting = false
  /// A read of the whole shard ignores transactions that were prepared after this log slot.
  var horizon = UInt64.max
  /// The keys to claim if the command meets a lock; collected only for a retry.
  var footprint: Footprint?
  /// Undeclared keys that are in other shards, or may be.
  var missing: [[UInt8]] = []
  var hasMetLock = false
  /// Set while a script runs as part of a pipeline across shards.
  var pipelined: PipelinedScript?
  /// Set while a coordinator runs a script, on a shard without keys.
  var router: (any CallRouter)?
}

/// Why a shard returns a command to its sender.
enum Deferral { case conflict, moved, needsKeys }

/// The hash slots of a script's declared keys. Most scripts have one, which needs no allocation.
struct DeclaredSlots {
  private var first: KeySlot?
  private var others: Set<KeySlot> = []

  var isEmpty: Bool { first == nil }

  func contains(_ slot: KeySlot) -> Bool { first == slot || others.contains(slot) }

  mutating func insert(_ slot: KeySlot) {
    if first ?? slot == slot { first = slot } else { others.insert(slot) }
  }
}

/// Takes the calls of a script to the shards of their keys.
protocol CallRouter: AnyObject {
  /// Whether some reply was a guess, so that this run only finds calls to try.
  var isGuessing: Bool { get }
  /// The reply to a packed command; `nil` ends the run.
  func reply(to packed: [UInt8]) -> [UInt8]?
  /// The same for a command that has no handler, given all its words.
  func reply(toBuiltIn command: Command, _ words: [[UInt8]], _ version: RESPVersion) -> [UInt8]?
  /// The time at which the transaction's scripts begin, in microseconds.
  func startTime() -> UInt64
}

extension Shard {
  /// Whether no split or transaction is under way that a script's keys would have to be checked against.
  /// Below cluster version 6 it goes by `changes`, which a replica that was restored meanwhile lacks.
  var isUndisturbed: Bool {
    changes == nil
      && (!clusterVersion.has(.contentOnlyResults)
        || ownership.migratingFrom == nil && locks.isEmpty && scope.borrowed.isEmpty)
  }

  /// Whether a script or SORT may use a key that is not among its arguments. If not, `scope` says why.
  ///
  /// - Parameter declared: the slots of its declared keys.
  func mayUse(_ key: RawSpan, isWrite: Bool, declared: DeclaredSlots = DeclaredSlots()) -> Bool {
    if !scope.borrowed.isEmpty, scope.borrowed.contains(key.array) { return true }
    let slot = ownership.slot(of: key)
    let slots = ownership.assignment.slots ?? scope.slots
    guard
      hasAllSlots
        || ownership.serves(slot) && slots?.contains(Int(slot.rawValue)) ?? declared.contains(slot)
    else {
      scope.missing.append(key.array)
      return false
    }
    return !meetsLock(key, isWrite: isWrite)
  }

  /// Whether a transaction has locked a key that is not among the command's arguments.
  func meetsLock(_ key: RawSpan, isWrite: Bool) -> Bool {
    if locks.isEmpty { return false }
    let hash = Footprint.hash(key)
    scope.footprint?.add(hash, isWrite: isWrite)
    guard locks.blocks(key, hash, isWrite: isWrite) else { return false }
    scope.hasMetLock = true
    return true
  }
}

extension Shard {
  mutating func resetScope() {
    deferral = nil
    scope = CommandScope()
    observers.events.author = nil
  }

}

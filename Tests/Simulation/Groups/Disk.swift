import CycladesTesting
import CycladesPaxos

/// A simulated log on disk. A crash may lose any write that was not reported durable.
///
/// Writes form one sequence and become durable in batches, one sync at a time. A crash keeps any
/// subset of the pending writes, and recovery reads up to the first missing one.
struct Disk {
  private enum Record {
    case promise(Ballot)
    case entry(Entry)
  }

  /// The promised ballot that a restart would recover.
  private(set) var promised = Ballot.zero
  /// The highest ballot in an explicit promise record; learned entries may have higher ones. Used
  /// only by the checks.
  private(set) var highestPromise = Ballot.zero
  /// The log has nothing up to this slot.
  private(set) var base: Slot = 0
  private(set) var entries: [Entry] = []
  private(set) var commit: Slot = 0
  /// The newest durable snapshot.
  private(set) var snapshot: Snapshot?
  private var pending: [(record: Record, token: UInt64)] = []
  /// How many of the pending writes the sync under way covers; zero when there is none.
  private var syncing = 0
  var stalledUntil: UInt64 = 0
  /// Slots whose record cannot be read any more, until it is written again.
  var damage: Set<Slot> = []

  var isDamaged: Bool { !damage.isEmpty }

  var isSyncing: Bool { syncing > 0 }

  /// Whether there are pending writes and no sync in progress.
  var needsSync: Bool { syncing == 0 && !pending.isEmpty }

  /// The last slot of the log.
  var last: Slot { base + Slot(entries.count) }

  /// The entries of these slots, as far as the log holds them without a gap from the first on.
  func entries(from first: Slot, through end: Slot) -> ArraySlice<Entry> {
    guard first > base, first <= min(end, last) else { return [] }
    let whole = entries[Int(first - base) - 1..<Int(min(end, last) - base)]
    return isDamaged ? whole.prefix { !damage.contains($0.slot) } : whole
  }

  /// The state that a replica recovers on top of a snapshot of this slot.
  func recovered(after slot: Slot, schedule: MembershipSchedule?) -> Recovered {
    let readable = entries.filter { $0.slot > slot && !damage.contains($0.slot) }
    return Recovered(
      promised: promised, commit: max(commit, slot), applied: slot, entries: readable,
      damaged: damage.filter { $0 > slot }.sorted(), schedule: schedule)
  }

  mutating func write(_ promise: Ballot, token: UInt64) {
    pending.append((.promise(promise), token))
  }

  mutating func write(_ entry: Entry, token: UInt64) {
    pending.append((.entry(entry), token))
  }

  mutating func startSync() { syncing = pending.count }

  /// Ends the sync and returns the token up to which all is durable.
  mutating func finishSync() -> UInt64 {
    let token = pending[syncing - 1].token
    keep(syncing)
    syncing = 0
    return token
  }

  private mutating func keep(_ count: Int) {
    for (record, _) in pending.prefix(count) {
      switch record {
      case .promise(let ballot):
        promised = max(promised, ballot)
        highestPromise = max(highestPromise, ballot)
      case .entry(let entry):
        promised = max(promised, entry.ballot)
        commit = max(commit, entry.commit)
        damage.remove(entry.slot)
        // A snapshot installed while the write was pending has made the entry obsolete.
        guard entry.slot > base else { continue }
        if entry.slot <= last {
          entries[Int(entry.slot - base) - 1] = entry
        } else {
          precondition(entry.slot == last + 1, "a gap in the log")
          entries.append(entry)
        }
      }
    }
    pending.removeFirst(count)
  }

  /// Atomically replaces the snapshot, unless the current one is newer.
  mutating func replace(by snapshot: Snapshot) {
    guard snapshot.slot > self.snapshot?.slot ?? 0 else { return }
    self.snapshot = snapshot
    commit = max(commit, snapshot.slot)
  }

  /// Forgets the entries up to a slot.
  mutating func compact(through slot: Slot, forgettingPromises: Bool) {
    begin(after: slot)
    if forgettingPromises { promised = entries.reduce(.zero) { max($0, $1.ballot) } }
  }

  /// Makes the log begin after a slot, which may be beyond its last.
  mutating func begin(after slot: Slot) {
    guard slot > base else { return }
    entries.removeFirst(min(entries.count, Int(slot - base)))
    base = slot
    damage = damage.filter { $0 > slot }
  }

  /// Drops everything except the promises, the last of which may still have been pending.
  mutating func dropLog(promising ballot: Ballot) {
    promised = max(promised, ballot)
    highestPromise = max(highestPromise, ballot)
    entries = []
    base = 0
    commit = 0
    snapshot = nil
    pending = []
    syncing = 0
    damage = []
  }

  /// Recovers after a start. If the log ends or is damaged before the snapshot's slot, the part up
  /// to that point is dropped.
  mutating func recover() {
    guard let snapshot else { return }
    if last < snapshot.slot { begin(after: snapshot.slot) }
    if let damaged = damage.filter({ $0 <= snapshot.slot }).max() { begin(after: damaged) }
  }

  mutating func crash(random: inout SplitMix) {
    var survivors = 0
    if random.chance(500) {
      while survivors < pending.count, random.chance(800) { survivors += 1 }
    }
    keep(survivors)
    pending = []
    syncing = 0
  }

  /// Whether the disk holds a readable entry for a slot, and a record that the slot is decided.
  func canRepair(slot: Slot) -> Bool {
    slot <= snapshot?.slot ?? 0
      || slot > base && slot <= min(last, commit) && !damage.contains(slot)
  }

  /// Whether the value of a slot is durable here, as an entry of any ballot or within a snapshot.
  func holds(_ payload: Payload, in slot: Slot) -> Bool {
    slot <= snapshot?.slot ?? 0
      || slot > base && slot <= last && entries[Int(slot - base) - 1].payload === payload
  }
}

internal import CycladesRing

/// The keys that a command or a share uses, as hashes. A collision only causes a needless conflict.
struct Footprint {
  enum Access: UInt8, BinaryRecord { case unused, read, write }

  var reads: [UInt64] = []
  var writes: [UInt64] = []
  /// How it uses the shard as a whole, as DBSIZE and FLUSHDB do.
  var whole = Access.unused

  var isWrite: Bool { !writes.isEmpty || whole == .write }

  /// A name has one lock in all databases, so that MOVE needs no second one.
  static func hash(_ key: RawSpan) -> UInt64 { Ring.position(of: KeyName.own(key)) }

  mutating func add(_ hash: UInt64, isWrite: Bool) {
    if isWrite { writes.append(hash) } else { reads.append(hash) }
  }

  mutating func addWhole(isWrite: Bool) { whole = isWrite || whole == .write ? .write : .read }

  /// What it locks beyond another.
  func subtracting(_ held: Footprint) -> Footprint {
    var known = Set(held.writes)
    var rest = Footprint(writes: writes.filter { known.insert($0).inserted })
    known.formUnion(held.reads)
    rest.reads = reads.filter { known.insert($0).inserted }
    if whole.rawValue > held.whole.rawValue { rest.whole = whole }
    return rest
  }

  mutating func formUnion(_ other: Footprint) {
    reads += other.reads
    writes += other.writes
    if other.whole != .unused { addWhole(isWrite: other.whole == .write) }
  }

  func conflicts(with other: Footprint) -> Bool {
    if reads.count + writes.count > other.reads.count + other.writes.count {
      return other.conflicts(with: self)
    }
    var locks = LockTable()
    locks.add(self)
    return locks.blocks(other)
  }
}

/// Shared and exclusive locks on keys and on the whole shard.
struct LockTable {
  private struct Holders {
    var (readers, writers): (Int32, Int32) = (0, 0)

    func block(isWrite: Bool) -> Bool { writers > 0 || isWrite && readers > 0 }
  }

  private var keys: [UInt64: Holders] = [:]
  private var whole = Holders()
  /// The holders of any lock.
  private var all = Holders()

  /// The keys that match these are locked too, while they move for `--keep-together`.
  var patterns: [[UInt8]] = []

  var isEmpty: Bool { !all.block(isWrite: true) }

  func blocks(_ hash: UInt64, isWrite: Bool) -> Bool {
    whole.block(isWrite: isWrite) || keys[hash]?.block(isWrite: isWrite) == true
  }

  func blocks(_ key: RawSpan, _ hash: UInt64, isWrite: Bool) -> Bool {
    blocks(hash, isWrite: isWrite) || !patterns.isEmpty && KeySlot.isKept(key, by: patterns)
  }

  func blocksWhole(isWrite: Bool) -> Bool { all.block(isWrite: isWrite) }

  func blocks(_ footprint: Footprint) -> Bool {
    footprint.whole != .unused && blocksWhole(isWrite: footprint.whole == .write)
      || footprint.writes.contains { blocks($0, isWrite: true) }
      || footprint.reads.contains { blocks($0, isWrite: false) }
  }

  mutating func add(_ footprint: Footprint) {
    count(footprint, 1)
    for hash in footprint.reads { keys[hash, default: Holders()].readers += 1 }
    for hash in footprint.writes { keys[hash, default: Holders()].writers += 1 }
  }

  mutating func remove(_ footprint: Footprint) {
    count(footprint, -1)
    if isEmpty { return keys.removeAll(keepingCapacity: keys.capacity <= 4096) }
    // Nobody else holds a key that it writes.
    for hash in footprint.writes { keys[hash] = nil }
    for hash in footprint.reads {
      keys[hash]?.readers -= 1
      if keys[hash]?.readers == 0 { keys[hash] = nil }
    }
  }

  private mutating func count(_ footprint: Footprint, _ step: Int32) {
    if footprint.isWrite { all.writers += step } else { all.readers += step }
    if footprint.whole == .write { whole.writers += step }
    if footprint.whole == .read { whole.readers += step }
  }
}

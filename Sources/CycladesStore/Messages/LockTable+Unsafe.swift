internal import CCycladesTable

/// Shared and exclusive locks on keys and on the whole shard.
@safe struct LockTable: ~Copyable {
  private struct Holders {
    var (readers, writers): (Int32, Int32) = (0, 0)

    func block(isWrite: Bool) -> Bool { writers > 0 || isWrite && readers > 0 }
  }

  private var keys = unsafe cyc_locks()
  private var whole = Holders()
  /// The holders of any lock.
  private var all = Holders()

  /// The keys that match these are locked too, while they move for `--keep-together`.
  var patterns: [[UInt8]] = []

  deinit { unsafe cyc_locks_free(keys) }

  var isEmpty: Bool { !all.block(isWrite: true) }

  func blocks(_ hash: UInt64, isWrite: Bool) -> Bool {
    unsafe whole.block(isWrite: isWrite) || cyc_locks_block(keys, hash, isWrite)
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
    unsafe cyc_locks_add(&keys, footprint.reads, footprint.reads.count, false)
    unsafe cyc_locks_add(&keys, footprint.writes, footprint.writes.count, true)
  }

  mutating func remove(_ footprint: Footprint) {
    count(footprint, -1)
    unsafe cyc_locks_remove(&keys, footprint.reads, footprint.reads.count, false)
    unsafe cyc_locks_remove(&keys, footprint.writes, footprint.writes.count, true)
  }

  private mutating func count(_ footprint: Footprint, _ step: Int32) {
    if footprint.isWrite { all.writers += step } else { all.readers += step }
    if footprint.whole == .write { whole.writers += step }
    if footprint.whole == .read { whole.readers += step }
  }
}

internal import CycladesReplication

/// Takes the pairs that a typed job emits in one map task.
///
/// It holds the values of each key, or with a combiner their total. These are emitted at sizes that
/// do not depend on the memory budget, because a sum of doubles depends on where it is cut.
@usableFromInline @safe
final class PairSink<Key: Codable & SendableMetatype, Value: Codable & SendableMetatype> {
  @usableFromInline typealias Combine = (inout Value, Value) -> Void

  @usableFromInline let keys: KeyWriter<Key>
  @usableFromInline let values: ValueCodec<Value>
  @usableFromInline let work: MapWork
  @usableFromInline let overflow: OverflowFlag
  /// An error that fails the task, and not the row during which it arose.
  @safe @exclusivity(unchecked) @usableFromInline var failure: (any Error)?

  /// The number of each encoded key, from 1.
  @usableFromInline let table: AggregationTable
  @safe @exclusivity(unchecked) @usableFromInline var cache: KeyCache<Key>
  /// The keys that the cache lacks, which are looked up together, and the entry of each.
  @safe @exclusivity(unchecked) @usableFromInline var misses: PairWriter
  @safe @exclusivity(unchecked) @usableFromInline var missed: [(entry: Int, key: Key?)] = []
  @safe @exclusivity(unchecked) @usableFromInline var packer: ValuePacker

  @usableFromInline let combine: Combine?
  @safe @exclusivity(unchecked) @usableFromInline var totals: [Value] = []
  /// With a combiner, the value of each of the packer's entries.
  @usableFromInline let pending: UnsafeMutablePointer<Value>
  /// An estimate of the memory that the totals refer to.
  @safe @exclusivity(unchecked) @usableFromInline var totalBytes = 0

  /// Set for a job with two tables.
  @usableFromInline let joinKeys: JoinKeys?
  /// The pairs of a row that may yet be skipped.
  @safe @exclusivity(unchecked) @usableFromInline var staged: [(Key, Value)] = []
  @usableFromInline let stagesRows: Bool

  @inlinable init(_ work: MapWork, joinKeys: JoinKeys?, combine: Combine?) throws {
    self.work = work
    self.joinKeys = JoinKeys.marks(Key.self) ? joinKeys : nil
    self.combine = combine
    let (keys, values) = (KeyWriter<Key>(), ValueCodec<Value>())
    (self.keys, self.values) = (keys, values)
    overflow = work.memory.overflow
    stagesRows = work.skipsBadRecords
    table = try work.makeTable()
    packer = try ValuePacker(valueBytes: values.fixedBytes, work)
    cache = KeyCache(keys.layout)
    misses = PairWriter(work)
    unsafe pending = .allocate(capacity: ValuePacker.stride)
    misses.drain = { [unowned self] in number($0) }
  }

  @inlinable deinit {
    unsafe pending.deinitialize(count: combine == nil ? 0 : packer.count).deallocate()
  }

  /// Runs a job's `map` on one row, of which nothing stays if that throws.
  @inlinable @inline(__always) func map(_ body: ((Key, Value) throws -> Void) throws -> Void) throws
  {
    var hasEmitted = false
    do {
      try work.undoingCounts {
        try body { key, value in
          if overflow.isSet { throw overflowError(at: key) }
          guard stagesRows else { return try emit(key, value) }
          staged.append((key, value))
          if staged.count < MapWork.stagedCountMax { return }
          hasEmitted = true
          try emitStaged()
        }
      }
    } catch {
      staged.removeAll(keepingCapacity: true)
      throw hasEmitted ? work.failure(error, hasEmitted: true) : error
    }
    if stagesRows { try emitStaged() }
  }

  @inlinable @inline(never) func emitStaged() throws {
    defer { staged.removeAll(keepingCapacity: true) }
    for (index, pair) in staged.enumerated() {
      do { try emit(pair.0, pair.1) } catch { throw work.failure(error, hasEmitted: index > 0) }
    }
  }

  @inlinable @inline(__always) func emit(_ key: Key, _ value: Value) throws {
    let isCombined = combine != nil
    if !isCombined {
      packer.values.used = packer.end
      try values.write(value, to: &packer.values)
    }
    let isCached = cache.isOn && (!JoinKeys.marks(Key.self) || joinKeys?.hasGaps != true)
    let number = isCached ? cache.number(of: key) : nil
    if number == nil { try encode(key, isCached: isCached) }
    if isCombined { unsafe (pending + packer.count).initialize(to: value) }
    packer.commit(key: number ?? 0)
    if number == nil { misses.commit() }
    if packer.count % ValuePacker.stride == 0 || packer.end >= ValuePacker.bytesMax { settle() }
  }

  @inlinable @inline(never) func encode(_ key: Key, isCached: Bool) throws {
    misses.rollBack()
    if JoinKeys.marks(Key.self), let joinKeys {
      try joinKeys.write(key, with: keys, to: &misses.key)
    } else {
      try keys.write(key, to: &misses.key)
    }
    missed.append((packer.count, isCached ? key : nil))
  }

  /// Gives the missed keys their numbers.
  @inlinable func number(_ count: Int) {
    defer { missed.removeAll(keepingCapacity: true) }
    var known = UInt64(table.count)
    guard table.locate(count) != nil else { return }
    let (places, lengths) = unsafe (table.memory.places, table.memory.lengths)
    for index in 0..<count {
      let place = unsafe places[index].unsafelyUnwrapped
      if unsafe place.pointee == 0 {
        known += 1
        unsafe place.pointee = known
      }
      let number = unsafe UInt32(truncatingIfNeeded: place.pointee &- 1)
      unsafe packer.entries[missed[index].entry].key = number
      if cache.isOn, let key = missed[index].key {
        unsafe cache.insert(key, number: number, byteCount: Int(lengths[index]))
      }
    }
  }

  /// Combines the pending values, and emits what is held if that is much.
  @inlinable @inline(never) func settle(isLast: Bool = false) {
    do {
      if let failure { throw failure }
      try work.check(table, overflowed: misses.flush() || packer.values.overflowed)
      if let combine { try fold(combine) }
      let bytes = table.byteCount + totals.count * MemoryLayout<Value>.stride + totalBytes
      if isLast || packer.isFull || bytes > 16 << 20 { try emitHeld() }
    } catch {
      failure = error
      if combine != nil { unsafe pending.deinitialize(count: packer.count) }
      (packer.count, packer.end) = (0, 0)
      misses.discard()
      missed.removeAll()
    }
  }

  @inlinable @inline(__always) func fold(_ combine: Combine) throws {
    let count = packer.count
    guard count > 0 else { return }
    // One value stands for the others. A total is taken to need a few times the bytes of its values' encoding.
    if !_isPOD(Value.self), (try? unsafe values.write(pending[0], to: &packer.values)) != nil {
      totalBytes += count * (16 + 2 * packer.values.used)
    }
    packer.values.removeAll()
    let known = totals.count
    defer { unsafe pending.deinitialize(count: exchange(&packer.count, with: 0)) }
    for index in 0..<count {
      let key = unsafe Int(packer.entries[index].key)
      if key == totals.count {
        unsafe totals.append(pending[index])
        continue
      }
      unsafe combine(&totals[key], pending[index])
      if overflow.take() { throw overflowError(at: try self.key(numbered: key)) }
    }
    if !_isPOD(Value.self) { totalBytes += 96 * (totals.count - known) }
  }

  @inlinable func emitHeld() throws {
    // Keys that recur keep their numbers, and so are encoded only once.
    let keepsKeys = 2 * table.count < packer.count && table.byteCount < 8 << 20
    var output = PairWriter(work)
    try packer.flush(table, into: &output)
    for index in totals.indices {
      table.withKey(ofEntry: index) { output.key.append($0) }
      try values.write(totals[index], to: &output.value)
      output.commit()
    }
    totals.removeAll(keepingCapacity: true)
    totalBytes = 0
    if !keepsKeys {
      table.reset()
      cache.removeAll()
    }
    try work.endPairs(overflowed: output.flush())
  }

  /// Called before each batch, or with nil before pairs that come from no row of a table.
  @inlinable func begin(_ reader: RowReader?, table: Int = 0) {
    guard let joinKeys, joinKeys.begin(reader, table: table) else { return }
    // A missing key has another number in each table.
    settle()
    cache.removeAll()
  }

  /// Called after each batch.
  @inlinable func flush(isLast: Bool) throws {
    if isLast { settle(isLast: true) }
    if let failure { throw failure }
  }

  @usableFromInline func key(numbered number: Int) throws -> Key {
    var bytes: [UInt8] = []
    table.withKey(ofEntry: number) { bytes = $0.copied() }
    return try keys.read(bytes.rawSpan, isMarked: joinKeys != nil)
  }

  @usableFromInline func overflowError(at key: Key) -> any Error {
    MapReduceError.overflow(at: key)
  }
}

extension MapWork {
  /// A row that emits more cannot be taken back, because its pairs would need any amount of memory.
  @inlinable static var stagedCountMax: Int { 1 << 16 }

  @usableFromInline func makeTable() throws -> AggregationTable {
    try task.emptyTable(valueWords: 1)
  }

  @usableFromInline func check(_ table: AggregationTable, overflowed: Bool) throws {
    if let failure = table.failure { throw failure }
    if overflowed { try windowDone(records: 0, overflowed: true) }
  }

  /// Called after the pairs of a `PairWriter` are flushed.
  @usableFromInline func endPairs(overflowed: Bool) throws {
    try windowDone(records: 0, overflowed: overflowed)
    try endLongRun()
  }
}

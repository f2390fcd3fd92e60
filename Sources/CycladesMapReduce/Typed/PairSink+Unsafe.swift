/// Takes the pairs that a typed job emits in one map task.
///
/// It holds the values of each key, or with a combiner their total. These are emitted at sizes that
/// do not depend on the memory budget, because a sum of doubles depends on where it is cut.
@usableFromInline @safe
final class PairSink<Key: Codable & SendableMetatype, Value: Codable & SendableMetatype> {
  @usableFromInline typealias Combine = (inout Value, Value) -> Void

  @usableFromInline let keys = KeyWriter<Key>()
  @usableFromInline let values = ValueCodec<Value>()
  @usableFromInline let packer: ValuePacker
  @usableFromInline let work: MapWork
  @usableFromInline let combine: Combine?
  @safe @exclusivity(unchecked) @usableFromInline var pairs: PairWriter
  /// The number of each key, from 1.
  @usableFromInline let table: AggregationTable
  @safe @exclusivity(unchecked) @usableFromInline var totals: [Value] = []
  /// The values of the keys in `pairs`, which are looked up together.
  @safe @exclusivity(unchecked) @usableFromInline var pending: [Value] = []

  /// Set for a job with two tables.
  @usableFromInline let joinKeys: JoinKeys?
  /// The pairs of a row that may yet be skipped.
  @safe @exclusivity(unchecked) @usableFromInline var staged: [(Key, Value)] = []
  @usableFromInline let stagesRows: Bool

  @inlinable init(_ work: MapWork, joinKeys: JoinKeys?, combine: Combine?) throws {
    self.work = work
    self.joinKeys = JoinKeys.marks(Key.self) ? joinKeys : nil
    stagesRows = work.skipsBadRecords
    self.combine = combine
    table = try work.makeTable()
    packer = ValuePacker(valueBytes: values.fixedBytes)
    pairs = PairWriter(work)
    pairs.drain = { [unowned self] in fold($0) }
  }

  /// Runs a job's `map` on one row, of which nothing stays if that throws.
  @inlinable @inline(__always) func map(
    _ reader: RowReader?, _ body: ((Key, Value) throws -> Void) throws -> Void
  ) throws {
    if JoinKeys.marks(Key.self) { joinKeys?.begin(reader) }
    guard stagesRows else { return try body { try emit($0, $1) } }
    defer { staged.removeAll(keepingCapacity: true) }
    try work.memory.undoingCounts { try body { staged.append(($0, $1)) } }
    for (index, pair) in staged.enumerated() {
      do { try emit(pair.0, pair.1) } catch { throw work.failure(error, hasEmitted: index > 0) }
    }
  }

  @inlinable @inline(__always) func emit(_ key: Key, _ value: Value) throws {
    pairs.rollBack()
    if JoinKeys.marks(Key.self), let joinKeys {
      try joinKeys.write(key, with: keys, to: &pairs.key)
    } else {
      try keys.write(key, to: &pairs.key)
    }
    if combine == nil { try values.write(value, to: &pairs.value) } else { pending.append(value) }
    pairs.commit()
  }

  @inlinable func fold(_ count: Int) {
    guard let combine else { return packer.add(count, table) }
    defer { pending.removeAll(keepingCapacity: true) }
    guard table.locate(count) != nil else { return }
    let places = unsafe table.memory.places
    for index in 0..<count {
      let place = unsafe places[index].unsafelyUnwrapped
      if unsafe place.pointee == 0 {
        totals.append(pending[index])
        unsafe place.pointee = UInt64(totals.count)
      } else {
        unsafe combine(&totals[Int(truncatingIfNeeded: place.pointee) &- 1], pending[index])
      }
    }
  }

  /// Called after each batch.
  @inlinable func flush(isLast: Bool) throws {
    try work.windowDone(records: 0, overflowed: pairs.flush())
    let mayGrow = combine != nil && !_isPOD(Value.self)
    guard
      try table.isFull(valueBytes: MemoryLayout<Value>.stride, mayGrow: mayGrow) || packer.isFull
        || isLast
    else { return }
    var output = PairWriter(work)
    packer.flush(table, into: &output)
    for index in totals.indices {
      table.withKey(ofEntry: index) { output.key.append($0) }
      try values.write(totals[index], to: &output.value)
      output.commit()
    }
    totals.removeAll(keepingCapacity: true)
    table.reset()
    try work.windowDone(records: 0, overflowed: output.flush())
  }
}

extension MapWork {
  @usableFromInline func makeTable() throws -> AggregationTable {
    try AggregationTable(valueWords: 1, memory: memory)
  }
}

extension AggregationTable {
  /// The memory of a value with references is unknown, so it may take in only so many others.
  @usableFromInline func isFull(valueBytes: Int, mayGrow: Bool) throws -> Bool {
    if let failure { throw failure }
    return byteCount + count * valueBytes > 16 << 20 || mayGrow && pairCount > 1 << 16
  }
}

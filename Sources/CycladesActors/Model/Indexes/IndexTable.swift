import CycladesReplication
import CycladesState

/// The indexes of a shard, and the write buffer of their rows; see `RowKey`.
struct IndexTable: Codable, Sendable {
  var catalog = IndexCatalog()
  /// About the size of all rows, sealed or not.
  private(set) var byteCount = 0
  /// Since the last seal: the new `IndexEntries` of actors, and the changes to the rows that are queried.
  private var entries = ActorStates()
  private var rows = SortedChanges()

  var bufferedByteCount: Int { entries.byteCount + 32 * entries.count + 2 * rows.byteCount }

  /// Reads and applies what follows the kind of an `IndexChange`.
  mutating func applyChange(from input: inout ByteReader, hasRuns: Bool) throws {
    let name = try input.fields(2)
    let old = try input.fieldSpan()
    let new = try input.fieldSpan()
    let key = name.extracting(ActorStates.split(name).key)
    var row: [UInt8] = []
    row.reserveCapacity(2 + max(old.byteCount, new.byteCount) + key.byteCount)
    func record(_ entry: RawSpan, isRemoval: Bool) {
      row.removeAll(keepingCapacity: true)
      RowKey.append(entry: entry, key: key, to: &row)
      rows.record(row.rawSpan, isRemoval: isRemoval)
      byteCount += (isRemoval ? -2 : 2) * row.count
    }
    IndexEntries.forEach(in: old) {
      if !IndexEntries.contains($0, in: new) { record($0, isRemoval: true) }
    }
    IndexEntries.forEach(in: new) {
      if !IndexEntries.contains($0, in: old) { record($0, isRemoval: false) }
    }
    if new.isEmpty, !hasRuns { return entries.remove(name) }
    entries.apply(new, isDelta: false, to: name)
  }

  /// `nil` if only the runs know.
  func bufferedEntries(of name: RawSpan) -> IndexEntries? {
    entries.state(of: name).map { IndexEntries(bytes: $0.bytes) }
  }

  func search(_ range: KeyRange, in runs: RunSet, countMax: Int) -> RunRange {
    let newer = rows.rows(in: range, countMin: countMax + 1)
    return RunRange(range, in: runs, newer: newer.rows, hasMore: newer.hasMore, countMax: countMax)
  }

  func addBufferedRows(to buffer: inout RowBuffer) {
    rows.forEach { buffer.add($0, $1 ? .tombstone : .value, RawSpan()) }
    var name: [UInt8] = []
    entries.forEachState { type, key, entries in
      name.removeAll(keepingCapacity: true)
      type.withBytes { type in
        key.withBytes { RowKey.append(RowKey.entries, type: type, key: $0, to: &name) }
      }
      entries.bytes.withBytes { buffer.add(name.rawSpan, $0.isEmpty ? .tombstone : .value, $0) }
    }
  }

  mutating func emptyBuffer() {
    entries = ActorStates()
    rows = SortedChanges()
  }
}

extension ActorShard {
  /// The entries of an actor, or the search for them.
  func locateEntries(of actor: ActorAddress, name: RawSpan) -> (IndexEntries, RunLookup?) {
    guard let indexes, indexes.catalog.types[ExactString(actor.type)] != nil else {
      return (IndexEntries(), nil)
    }
    if let known = indexes.bufferedEntries(of: name) { return (known, nil) }
    var lookup = RunLookup(RowKey.key(RowKey.entries, of: name), in: runs)
    let isKnown = lookup.finishWithoutReading()
    return (IndexEntries(bytes: lookup.value ?? .empty), isKnown ? nil : lookup)
  }
}

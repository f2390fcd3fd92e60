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
  mutating func applyChange(from input: inout ByteReader, hasRuns: Bool, gaps: IndexGaps?) throws {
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
      if isRemoval { gaps?.removalCount += 1 } else { gaps?.noteInsertion(of: row) }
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

  /// - Parameter lookahead: How many removals it expects in the buffer.
  func search(_ range: KeyRange, in runs: RunSet, countMax: Int, lookahead: Int) -> RunRange {
    let newer = rows.rows(in: range, countMin: countMax + lookahead)
    return RunRange(range, in: runs, newer: newer.rows, hasMore: newer.hasMore, countMax: countMax)
  }

  fileprivate func hasBufferedRows(in range: KeyRange) -> Bool { rows.hasRows(in: range) }

  func addBufferedRows(to buffer: inout RowBuffer) {
    rows.forEach { buffer.add($0, $1 ? .tombstone : .value, RawSpan()) }
    addBufferedEntries(to: &buffer)
  }

  fileprivate func addBufferedEntries(to buffer: inout RowBuffer) {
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

/// Reads the `IndexEntries` of actors that are asked for in the order of their paths. It blocks.
struct EntryCursor {
  fileprivate let rows: RunCursor
  fileprivate var current: (key: [UInt8], entries: SmallBytes) = ([], .empty)

  mutating func entries(of actor: ActorAddress) throws -> SmallBytes? {
    let key = RowKey.entries + actor.path.text.utf8
    while current.key.rawSpan.precedes(key: key.rawSpan) {
      var next = (key: [UInt8.max], entries: SmallBytes.empty)
      _ = try rows.next { key, _, value in
        next = ([UInt8](copying: key), SmallBytes(copying: value))
      }
      current = next
    }
    return current.key == key && current.entries.count > 0 ? current.entries : nil
  }
}

extension ActorShard {
  /// Most shards have no row of one value, and this tells so without a search.
  func mayHaveIndexRows(in range: KeyRange) -> Bool {
    runs.mayHaveKeys(in: range) || indexes?.hasBufferedRows(in: range) == true
  }

  /// `nil` without indexes.
  func entryCursor() throws -> EntryCursor? {
    guard let indexes else { return nil }
    var (all, buffer) = (runs, RowBuffer(byteCountEstimate: 0))
    indexes.addBufferedEntries(to: &buffer)
    all.seal(buffer, at: 0, compacts: false)
    return EntryCursor(rows: try all.cursor(from: RowKey.entries, fold: nil))
  }

  mutating func restore(_ entries: IndexEntries, of actor: ActorAddress) throws {
    let change = Reply.bytes {
      IndexChange(old: IndexEntries(), new: entries).append(
        name: SmallBytes(Reply.bytes(actor.append)), to: &$0)
    }
    var input = ByteReader(change.rawSpan, at: 1)
    if indexes == nil { indexes = IndexTable() }
    try indexes!.applyChange(from: &input, hasRuns: true, gaps: nil)
  }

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

internal import CycladesReplication

/// The reduce side of `TableJoin`: holds the right rows of a key, and streams the left ones.
final class JoinReducer {
  private let rows: RowWriter
  private let leftCount: Int
  private let keepsUnmatched: Bool
  private var isInGroup = false
  private var right = HeldRows()
  /// The next chunk of right rows for the current left row, while it has more.
  private var nextChunk: Int?
  /// The forms of this key that right probes had.
  private var forms: Set<[UInt8]> = []
  private var hasWarned = false

  init(_ rows: RowWriter, leftCount: Int, keepsUnmatched: Bool) {
    (self.rows, self.leftCount, self.keepsUnmatched) = (rows, leftCount, keepsUnmatched)
  }

  /// Takes up to `limit` records, and fewer if they give much output. Returns false after the last.
  func step(_ records: GroupCursor, _ limit: Int, _ output: inout ReduceOutput) throws -> Bool {
    for _ in 0..<limit where output.byteCount < 1 << 20 {
      if try nextChunk != nil || isInGroup && records.nextValue() {
        try records.withValue { try add($0, records, &output) }
        continue
      }
      guard try records.nextGroup() else { return false }
      isInGroup = true
      right.removeAll()
      if !forms.isEmpty { forms = [] }
    }
    return true
  }

  private func add(_ value: RawSpan, _ records: GroupCursor, _ output: inout ReduceOutput) throws {
    let row = value.extracting(droppingFirst: 1)
    func canonical() -> [UInt8] { records.withKey { $0.extracting(droppingLast: 1).copied() } }
    func check(_ form: [UInt8]) {
      let others = right.isEmpty ? forms : forms.union([canonical()])
      guard !others.contains(form), let other = others.min(by: { $0.lexicographicallyPrecedes($1) })
      else { return }
      let keys = [form, other].map { $0.dropLast().map { $0 == 0 ? .comma : $0 }.excerpt() }
      output.memory.warn(
        "the left key \(keys[0]) and the right key \(keys[1]) differ only in form, and do not "
          + "match; --type makes numbers and dates match by value")
      hasWarned = true
    }
    switch JoinTag(rawValue: value.byte(0)) {
    case .right: try right.append(row, output.task)
    case .rightProbe: forms.insert(row.copied())
    case .leftProbe: if !hasWarned { check(row.copied()) }
    case .left where !right.isEmpty:
      let chunk = nextChunk ?? 0
      try right.forEachRow(inChunk: chunk) {
        output.text.append(row)
        output.text.append($0)
        rows.end(&output.text)
        output.endRecord()
      }
      nextChunk = chunk + 1 < right.chunkCount ? chunk + 1 : nil
    default:
      if !hasWarned, !forms.isEmpty { check(canonical()) }
      output.count(TableJoin.unmatched)
      guard keepsUnmatched else { return }
      output.text.append(row)
      for column in leftCount..<rows.columns.count {
        rows.write(column, number: nil, into: &output.text)
      }
      rows.end(&output.text)
      output.endRecord()
    }
  }
}

/// Rows with their lengths, in chunks of which all but the last are in a spill file.
private struct HeldRows {
  private var last: [UInt8] = []
  private var spilled: [Range<Int>] = []
  private var file: SpillFile?

  private static let chunkBytes = 1 << 20

  var isEmpty: Bool { last.isEmpty }
  var chunkCount: Int { spilled.count + 1 }

  mutating func removeAll() {
    last.removeAll(keepingCapacity: true)
    if file != nil { (spilled, file) = ([], nil) }
  }

  mutating func append(_ row: RawSpan, _ memory: TaskMemory) throws {
    if last.count >= Self.chunkBytes {
      let file = try file ?? memory.store.newFile()
      let offset = try unsafe last.withUnsafeBytes { try unsafe file.append($0) }
      spilled.append(offset..<offset + last.count)
      self.file = file
      last.removeAll(keepingCapacity: true)
    }
    unsafe withUnsafeBytes(of: UInt32(row.byteCount).littleEndian) {
      unsafe last.append(contentsOf: $0)
    }
    last.append(span: row)
  }

  func forEachRow(inChunk index: Int, _ body: (RawSpan) -> Void) throws {
    let range = index < spilled.count ? spilled[index] : nil
    let bytes = try range.flatMap { try file?.bytes(at: $0.lowerBound, count: $0.count) } ?? last
    bytes.rawSpan.forEachRecord({ prefixedRecord($0, $1) }, body)
  }
}

internal import CCycladesColumns
internal import CCycladesShuffle
internal import CycladesReplication
import Glibc

/// The reduce side of `TableJoin`: holds the right rows of a key, and streams the left ones.
@safe final class JoinReducer {
  /// The writer of Parquet, and that of text.
  private let writer: BatchWriter
  private let lines: JoinLineWriter?
  /// The right rows that `lines` has.
  @safe @exclusivity(unchecked) private var matches: Matches?
  /// The records of the small table, and the row in them that was used last.
  private let broadcast: [UInt8]
  private let isLeftSmall: Bool
  @safe @exclusivity(unchecked) private var smallOffset = -1
  @exclusivity(unchecked) private var smallRow = unsafe cyc_bytes()
  /// The right columns of a row without a match, if such rows are kept.
  private let nulls: [UInt8]?
  @exclusivity(unchecked) private var key = unsafe cyc_bytes()
  private let right = HeldRows()
  /// Whether map tasks have joined the left rows of this key.
  @safe @exclusivity(unchecked) private var isMatched = false
  /// The next chunk of right rows for the current left row.
  @safe @exclusivity(unchecked) private var chunk = 0
  /// The other forms that this key has in the right table.
  @safe @exclusivity(unchecked) private var forms: Set<[UInt8]> = []
  private var hasWarned = false
  /// The left column of each key that is text; nil if the user has said so.
  private let undeclaredKeys: [String?]
  private let leftFile: String
  private let keyTypes: [StoredType]

  private enum Matches: Equatable {
    case nulls
    case chunk(Int)
    case broadcast(offset: Int)
  }

  init(_ plan: JoinPlan, _ setup: JobSetup) {
    let rows = setup.writer(plan.columns.joined().map(\.output))
    lines = rows.omitsKeys ? nil : JoinLineWriter(plan, rows)
    let left = plan.tables[0]
    undeclaredKeys = plan.keyTypes.indices.filter { plan.keyTypes[$0] == .text }.map { key in
      plan.tables.contains { $0.types[$0.columns[key]] != nil } ? nil : left.columns[key]
    }
    leftFile = left.profile[left.columns[0]].storedIn
    broadcast = setup.broadcast
    keyTypes = plan.keyTypes
    isLeftSmall = broadcast.last == 0
    writer = BatchWriter(copying: plan.columns[0] + plan.columns[1])
    nulls = plan.keepsUnmatched ? plan.columns[1].map { _ in 0 } : nil
  }

  deinit {
    unsafe cyc_bytes_free(&key)
    unsafe cyc_bytes_free(&smallRow)
  }

  /// Takes the next records, and fewer if they give much output. Returns false after the last.
  func step(_ records: GroupCursor, _ output: inout ReduceOutput) throws -> Bool {
    let hasMore = try unsafe records.take { records, count in
      var taken: UInt32 = 0
      while taken < count, !output.endsStep {
        try unsafe add(records[Int(taken)], &output)
        if chunk == 0 { taken += 1 }
      }
      return taken
    }
    if !hasMore { try lines?.flush(into: &output) ?? writer.flush(into: &output) }
    return hasMore
  }

  @inline(__always) private func add(_ record: cyc_shuffle_record, _ output: inout ReduceOutput)
    throws
  {
    let length = unsafe Int(record.key_length) - 1
    let tag = unsafe record.key[length]
    let bytes = unsafe UnsafeRawBufferPointer(start: record.value, count: Int(record.value_length))
    let row = unsafe RawSpan(_unsafeBytes: bytes)
    if tag == CYC_JOIN_DONE { return try addJoined(row, &output) }
    if unsafe length != key.length || memcmp(record.key, key.bytes, length) != 0 {
      unsafe key.length = 0
      unsafe cyc_bytes_append(&key, record.key, length)
      right.removeAll()
      if matches != .nulls { matches = nil }
      isMatched = false
      if !forms.isEmpty { forms = [] }
    }
    switch tag {
    case CYC_JOIN_RIGHT: try right.append(row, output.task)
    case CYC_JOIN_MATCHED: isMatched = true
    case CYC_JOIN_RIGHT_FORM: forms.insert(row.copied())
    case CYC_JOIN_LEFT_FORM: try check(row.copied(), output.memory)
    case CYC_JOIN_LEFT where isMatched: break
    case CYC_JOIN_LEFT where !right.isEmpty:
      try write(row, .chunk(chunk), &output) { try right.forEachRow(inChunk: chunk, $0) }
      chunk = chunk + 1 < right.chunkCount ? chunk + 1 : 0
    default:
      if !forms.isEmpty { try check(canonical, output.memory) }
      output.count(TableJoin.unmatched)
      guard let nulls else { return }
      try write(row, .nulls, &output) { try $0(nulls.rawSpan) }
    }
  }

  /// Writes a row that a map task has joined.
  @inline(__always) private func addJoined(_ value: RawSpan, _ output: inout ReduceOutput) throws {
    let length = value.byteCount - Int(CYC_JOIN_OFFSET_BYTES)
    let offset = unsafe Int(value.unsafeLoadUnaligned(fromByteOffset: length, as: UInt32.self))
    if offset != smallOffset { try findSmallRow(at: offset) }
    let large = value.extracting(first: length)
    let bytes = unsafe UnsafeRawBufferPointer(start: smallRow.bytes, count: smallRow.length)
    let small = unsafe RawSpan(_unsafeBytes: bytes)
    if isLeftSmall {
      try write(small, nil, &output) { try $0(large) }
    } else {
      try write(large, .broadcast(offset: offset), &output) { try $0(small) }
    }
  }

  private func findSmallRow(at offset: Int) throws {
    var record = unsafe cyc_shuffle_record()
    var end = offset
    try unsafe broadcast.withUnsafeBufferPointer {
      guard unsafe cyc_shuffle_block_read($0.baseAddress, $0.count, &end, 0, &record, 1) == 1 else {
        throw MapReduceError(.protocolViolation, "a joined row has no match in the small table")
      }
      unsafe smallRow.length = 0
      unsafe cyc_bytes_append(&smallRow, record.value, Int(record.value_length))
    }
    smallOffset = offset
  }

  /// Writes a left row with each of some right rows. `name` identifies those that may recur.
  @inline(__always) private func write(
    _ left: RawSpan, _ name: Matches?, _ output: inout ReduceOutput,
    _ forEachRight: ((RawSpan) throws -> Void) throws -> Void
  ) throws {
    guard let lines else {
      return try forEachRight {
        writer.append(left)
        writer.append($0)
        try writer.endRow(into: &output)
      }
    }
    if name == nil || name != matches {
      matches = name
      try lines.beginMatches(&output)
      try forEachRight { try lines.addMatch($0) }
    }
    try lines.write(left: left, into: &output)
  }

  private var canonical: [UInt8] {
    unsafe Array(UnsafeBufferPointer(start: key.bytes, count: key.length))
  }

  /// The fields of a packed key that are text.
  private func texts(ofKey key: [UInt8]) -> [ArraySlice<UInt8>] {
    let padded = key + repeatElement(0, count: ByteWriter.slack)
    var start = 0
    return keyTypes.compactMap { type in
      let length = PackedFields([.key(type)]).length(
        in: padded.rawSpan.extracting(droppingFirst: start))
      defer { start += length }
      return type == .text ? key[start..<start + length - 1] : nil
    }
  }

  /// Throws if the right table has this number or date only in other forms. Other text gets a warning.
  private func check(_ form: [UInt8], _ memory: PairMemory) throws {
    let others = right.isEmpty && !isMatched ? forms : forms.union([canonical])
    guard !others.contains(form), let other = others.min(by: { $0.lexicographicallyPrecedes($1) })
    else { return }
    let keys = [form, other].map {
      texts(ofKey: $0).joined(separator: [.comma]).map(\.self).excerpt()
    }
    let pair = "the left key \(keys[0]) and the right key \(keys[1]) differ only in form"
    for (name, (left, right)) in zip(undeclaredKeys, zip(texts(ofKey: form), texts(ofKey: other))) {
      guard let name, ColumnNames.fold(left.text) != ColumnNames.fold(right.text) else { continue }
      let kind: ColumnKind = CellText.isNumber(Array(left)) ? .number : .date
      throw MapReduceError(
        .input,
        "input '\(leftFile)', column \(name.utf8.excerpt()): \(pair); choose with --type "
          + "'\(name)=\(kind)' or --type '\(name)=text'")
    }
    if !hasWarned { memory.warn("\(pair), and do not match") }
    hasWarned = true
  }
}

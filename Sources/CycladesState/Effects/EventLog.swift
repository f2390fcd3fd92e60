import CycladesStateMachine

/// The retained events of a group, in blocks, so that a snapshot's copy costs the next write little.
package struct EventLog: Sendable {
  /// One without records is a *gap* of `gapLength` indices, which no event has.
  private struct Block {
    var first: UInt64
    /// The name of its type and its bytes, for each event.
    var records: [UInt8] = []
    /// The number of each event's origin.
    var origins: [UInt32] = []
    var lastByType: [String: UInt64] = [:]
  }

  private var blocks: [Block] = []
  private var byteCount = 0
  /// The first index of each retained gap.
  private var gaps: [UInt64] = []
  private(set) var origins = EventOrigins()
  /// The index of the newest event; 0 before the first.
  package private(set) var last: UInt64 = 0
  package private(set) var lastByType: [String: UInt64] = [:]
  /// By type, the newest event that is no longer retained.
  package private(set) var droppedByType: [String: UInt64] = [:]

  private static let blockBytes = 16 << 10
  private static let gapLength: UInt64 = 1 << 40

  var isUnused: Bool { last == 0 && blocks.isEmpty }

  private var nextIndex: UInt64 {
    guard let gap = gaps.last, gap > last else { return last + 1 }
    return gap + Self.gapLength
  }

  mutating func addGap() {
    blocks.append(Block(first: nextIndex))
    gaps.append(nextIndex)
  }

  /// The number of events after one from which all are retained.
  func count(after index: UInt64) -> UInt64 {
    last - index - Self.gapLength * UInt64(gaps.count { index < $0 && $0 <= last })
  }

  mutating func append(_ bytes: [UInt8], from origin: EventOrigin) {
    let type = origin.name
    last = nextIndex
    if !(1..<Self.blockBytes).contains(blocks.last?.records.count ?? 0) {
      blocks.append(Block(first: last))
    }
    let record = Reply.bytes {
      $0.append(field: type)
      $0.append(field: bytes)
    }
    blocks[blocks.count - 1].records += record
    blocks[blocks.count - 1].origins.append(origins.number(of: origin))
    blocks[blocks.count - 1].lastByType[type] = last
    lastByType[type] = last
    byteCount += record.count
  }

  /// Drops the oldest blocks while `byteCount` bytes remain, but no event after `limit`.
  mutating func trim(keeping byteCount: Int, through limit: UInt64) {
    var count = 0
    while count + 1 < blocks.count, blocks[count + 1].first - 1 <= limit,
      self.byteCount - blocks[count].records.count >= byteCount
    {
      self.byteCount -= blocks[count].records.count
      droppedByType.merge(blocks[count].lastByType) { $1 }
      for (index, number) in zip(blocks[count].first..., blocks[count].origins) {
        origins.noteDropped(index, of: number)
      }
      if blocks[count].records.isEmpty { gaps.removeFirst() }
      count += 1
    }
    if count > 0 { blocks.removeFirst(count) }
  }

  /// The next retained events of a type, and the index through which there are no others.
  package func read(_ type: String, after index: UInt64, countMax: Int = 256) -> (
    events: [(index: UInt64, bytes: [UInt8])], through: UInt64
  ) {
    var (events, size) = ([(index: UInt64, bytes: [UInt8])](), 0)
    guard lastByType[type] ?? 0 > index else { return (events, last) }
    let start = blocks.lastIndex { $0.first <= index + 1 } ?? 0
    for block in blocks[start...] where block.lastByType[type] ?? 0 > index {
      var (input, current) = (ByteReader(block.records.rawSpan), block.first)
      // The records were checked when they were restored.
      while let size = input.read(UInt32.self), current <= index {
        _ = input.readSpan(byteCount: Int(size))
        _ = input.readSpan(byteCount: Int(input.read(UInt32.self)!))
        current += 1
      }
      input = ByteReader(block.records.rawSpan, at: input.offset - 4)
      while let name = try? input.text(), let bytes = try? input.field() {
        if name == type {
          events.append((current, bytes))
          size += bytes.count
          if events.count >= countMax || size >= 1 << 20 { return (events, current) }
        }
        current += 1
      }
    }
    return (events, last)
  }

  /// The numbers of the origins of retained events, whose indices ascend.
  func originNumbers(of indices: [UInt64]) -> [UInt32] {
    var block = blocks.lastIndex { $0.first <= indices.first ?? .max } ?? 0
    return indices.map { index in
      while index - blocks[block].first >= blocks[block].origins.count { block += 1 }
      return blocks[block].origins[Int(index - blocks[block].first)]
    }
  }

  // MARK: Snapshots

  func append(to output: inout Reply) {
    let first = blocks.first?.first ?? 1
    let stored = origins.stored(retained: blocks.lazy.flatMap { zip($0.first..., $0.origins) })
    output.append(littleEndian: first)
    output.append(list: droppedByType.sorted { $0.value < $1.value } + stored) {
      $1.append(field: $0.key)
      $1.append(littleEndian: $0.value)
    }
    output.append(list: blocks) { $1.append(field: $0.records) }
  }
}

extension EventLog {
  init(from input: inout ByteReader) throws(StateCodingError) {
    last = max(try input.number(), 1) - 1
    var numbers: [UInt64: UInt32] = [:]
    for _ in try input.listIndices() {
      let (type, dropped) = (try input.text(), try input.number(UInt64.self))
      if let (number, events) = origins.restore(type, dropped: dropped) {
        for index in events { numbers[index] = number }
      } else {
        droppedByType[type] = dropped
      }
    }
    for (type, index) in droppedByType.sorted(by: { $0.value < $1.value }) {
      origins.noteDropped(index, named: type)
    }
    lastByType = droppedByType
    for _ in try input.listIndices() {
      let block = try input.field()
      if block.isEmpty { addGap() }
      var records = ByteReader(block.rawSpan)
      while !records.isAtEnd {
        let type = try records.text()
        let label = numbers[nextIndex].map { origins.all[Int($0)].origin.label }
        append(try records.field(), from: EventOrigin(name: type, label: label ?? ""))
      }
    }
  }
}

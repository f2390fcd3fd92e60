/// A range of keys, and the end at which a scan of it begins.
package struct KeyRange: Sendable, Codable {
  package var lower: [UInt8]
  /// Is not in the range.
  package var upper: [UInt8]
  package var isDescending: Bool
  /// If all keys of the range are of one group, the runs without it are not read.
  package var group: [UInt8]?

  /// The part of a key through the last such byte is its group. Bloom filters have the groups.
  package static let groupEnd = RunIndex.groupEnd

  package init(from lower: [UInt8], before upper: [UInt8], isDescending: Bool = false) {
    self.lower = lower
    self.upper = upper
    self.isDescending = isDescending
  }

  package var isEmpty: Bool { !lower.rawSpan.precedes(key: upper.rawSpan) }

  /// Whether a scan reaches one key before another.
  package func reaches(_ a: [UInt8], before b: [UInt8]) -> Bool {
    isDescending ? b.rawSpan.precedes(key: a.rawSpan) : a.rawSpan.precedes(key: b.rawSpan)
  }

  package func contains(_ key: [UInt8]) -> Bool {
    !key.rawSpan.precedes(key: lower.rawSpan) && key.rawSpan.precedes(key: upper.rawSpan)
  }

  /// Whether a scan of it begins before that of another range in the same direction.
  package func begins(before other: KeyRange) -> Bool {
    isDescending ? reaches(upper, before: other.upper) : reaches(lower, before: other.lower)
  }

  /// Leaves what a scan reaches after a key.
  package mutating func skip(through key: [UInt8]) {
    if isDescending {
      if reaches(upper, before: key) { upper = key }
    } else if !reaches(key, before: lower) {
      lower = key + [0]
    }
  }
}

/// A range in which a search has found only deleted keys.
package struct DeadRange: Sendable {
  package var lower: [UInt8]
  /// Is not in the range.
  package var upper: [UInt8]
  /// The lowest and the highest of those keys, and their number.
  package var first: [UInt8]
  package var last: [UInt8]
  package var count: Int

  package init(lower: [UInt8], upper: [UInt8], first: [UInt8], last: [UInt8], count: Int) {
    self.lower = lower
    self.upper = upper
    self.first = first
    self.last = last
    self.count = count
  }
}

/// The search for the first keys of a range, in runs and in the rows that are newer than they.
package struct RunRange: RunSearch {
  package typealias Row = (key: [UInt8], isDeleted: Bool)

  private struct Input: Sendable {
    /// `nil` for the newer rows.
    let run: Run?
    /// Those that have yet to be read; `nil` before the index was asked.
    var blocks: Range<Int>?
    /// Pending rows, in reverse order.
    var rows: [Row] = []
    /// The rows of its last block that follow those, also in reverse order. Most are never needed.
    var packed: [(key: Range<Int>, isDeleted: Bool)] = []
    var packedKeys: [UInt8] = []

    mutating func unpack() {
      guard rows.isEmpty, let row = packed.popLast() else { return }
      rows.append((Array(packedKeys[row.key]), row.isDeleted))
    }
  }

  /// In the order of the scan.
  package private(set) var keys: [[UInt8]] = []
  /// The part that is left to scan; `nil` for none.
  package var rest: KeyRange? { isFinished ? nil : range }
  /// The blocks that were read from files.
  package private(set) var readCount = 0
  /// The long ones, and those at either end of what was searched.
  package var deadRanges: [DeadRange] { closedRanges + (openRange.map { [$0] } ?? []) }
  private var closedRanges: [DeadRange] = []
  private var openRange: DeadRange?
  private var range: KeyRange
  private var isFinished = false
  /// The newest first.
  private var inputs: [Input]
  private let hasMoreNewerRows: Bool
  private let countMax: Int
  private var stepCount = 0
  private var reading = 0

  /// Ends a search that finds only tombstones, so that it does not hold up a reactor.
  private static let stepsMax = 4096
  /// Fewer deleted keys are stepped over faster than another search begins.
  package static let deadCountMin = 32

  /// - Parameters:
  ///   - newer: In the order of the scan.
  ///   - hasMore: Whether the range has further newer rows. The search then ends with the last given one.
  package init(_ range: KeyRange, in set: RunSet, newer: [Row], hasMore: Bool, countMax: Int) {
    self.range = range
    self.countMax = countMax
    hasMoreNewerRows = hasMore
    inputs = [Input(run: nil, blocks: 0..<0, rows: newer.reversed())]
    inputs += set.all.reversed().map { Input(run: $0) }
  }

  package mutating func nextRead() throws(RunError) -> BlockRead? {
    while keys.count < countMax, stepCount < Self.stepsMax {
      if hasMoreNewerRows, inputs[0].rows.isEmpty { break }
      var first: Row?
      for index in inputs.indices {
        if let read = try refill(index) { return read }
        guard let row = inputs[index].rows.last else { continue }
        if first.map({ range.reaches(row.key, before: $0.key) }) ?? true { first = row }
      }
      guard let first else {
        isFinished = true
        extendOpenRange(to: range.isDescending ? range.lower : range.upper)
        break
      }
      for index in inputs.indices where inputs[index].rows.last?.key == first.key {
        inputs[index].rows.removeLast()
      }
      if first.isDeleted { noteDeleted(first.key) } else { noteLive(first.key) }
      stepCount += 1
    }
    return nil
  }

  private mutating func noteLive(_ key: [UInt8]) {
    if let count = openRange?.count {
      extendOpenRange(to: range.isDescending ? key + [0] : key)
      if count >= Self.deadCountMin || keys.isEmpty { closedRanges.append(openRange!) }
      openRange = nil
    }
    keys.append(key)
    range.skip(through: key)
  }

  private mutating func noteDeleted(_ key: [UInt8]) {
    if openRange == nil {
      openRange = DeadRange(lower: range.lower, upper: range.upper, first: key, last: key, count: 0)
    }
    openRange?.count += 1
    if range.isDescending { openRange?.first = key } else { openRange?.last = key }
    range.skip(through: key)
    extendOpenRange(to: range.isDescending ? range.upper : range.lower)
  }

  private mutating func extendOpenRange(to end: [UInt8]) {
    if range.isDescending { openRange?.lower = end } else { openRange?.upper = end }
  }

  private mutating func refill(_ input: Int) throws(RunError) -> BlockRead? {
    inputs[input].unpack()
    while inputs[input].rows.isEmpty, inputs[input].blocks?.isEmpty != true,
      let run = inputs[input].run
    {
      let index = try run.index()
      guard let blocks = inputs[input].blocks else {
        let lacksGroup = range.group.map { !index.mayContain(hash: RunIndex.hash(of: $0)) } ?? false
        inputs[input].blocks =
          index.blockCount == 0 || range.isEmpty || lacksGroup
          ? 0..<0 : index.block(for: range.lower)..<index.block(for: range.upper) + 1
        continue
      }
      reading = input
      let bytes = index.range(of: range.isDescending ? blocks.upperBound - 1 : blocks.lowerBound)
      guard let image = run.image else { return BlockRead(run: run, range: bytes) }
      try add(image.rawSpan.extracting(bytes), at: bytes.lowerBound)
    }
    return nil
  }

  package mutating func take(_ block: RawSpan, at offset: Int) throws(RunError) {
    readCount += 1
    try add(block, at: offset)
  }

  private mutating func add(_ block: RawSpan, at offset: Int) throws(RunError) {
    let (run, blocks) = (inputs[reading].run!, inputs[reading].blocks!)
    var (rows, keys) = ([(key: Range<Int>, isDeleted: Bool)](), [UInt8]())
    keys.reserveCapacity(block.byteCount)
    let isIntact = RunBlock.forEachKey(
      from: range.lower, before: range.upper, in: block, at: offset, of: run.info
    ) { key, kind in
      rows.append((keys.count..<keys.count + key.byteCount, kind == .tombstone))
      keys.append(copying: key)
    }
    guard isIntact else { throw run.fail("a block has a wrong checksum") }
    if !range.isDescending { rows.reverse() }
    inputs[reading].packed = rows
    inputs[reading].packedKeys = keys
    inputs[reading].unpack()
    inputs[reading].blocks = range.isDescending ? blocks.dropLast() : blocks.dropFirst()
  }
}

extension RunSet {
  /// False if the filters show that no run has a key in a range.
  package func mayHaveKeys(in range: KeyRange) -> Bool {
    guard !all.isEmpty, let group = range.group else { return !all.isEmpty }
    let hash = RunIndex.hash(of: group)
    return all.contains { (try? $0.index())?.mayContain(hash: hash) ?? true }
  }
}

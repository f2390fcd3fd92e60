/// The search for one key, from the newest run to the oldest.
package struct RunLookup: RunSearch {
  /// The newest whole value; `nil` if there is none, or the key was deleted.
  package private(set) var value: SmallBytes?
  /// When that expires.
  package private(set) var deadline = UInt64.max
  /// The changes to it, the oldest first.
  package private(set) var deltas: [UInt8]
  /// The blocks that were read from files.
  package private(set) var readCount = 0
  private let key: [UInt8]
  private let hash: UInt64
  private var runs: ArraySlice<Run>

  /// - Parameter deltas: Those that are newer than all runs.
  package init(_ key: [UInt8], in set: RunSet, deltas: [UInt8] = []) {
    self.key = key
    self.deltas = deltas
    hash = RunIndex.hash(of: key)
    runs = set.all[...]
  }

  /// Searches what is in memory, and returns whether that has settled it.
  package mutating func finishWithoutReading() -> Bool {
    do { return try nextRead() == nil } catch { return false }
  }

  package mutating func nextRead() throws(RunError) -> BlockRead? {
    while let run = runs.last {
      let index = try run.index()
      guard index.mayContain(hash: hash) else {
        runs.removeLast()
        continue
      }
      let range = index.range(of: index.block(for: key))
      guard let image = run.image else { return BlockRead(run: run, range: range) }
      try search(image.rawSpan.extracting(range), at: range.lowerBound)
    }
    return nil
  }

  package mutating func take(_ block: RawSpan, at offset: Int) throws(RunError) {
    readCount += 1
    try search(block, at: offset)
  }

  private mutating func search(_ block: RawSpan, at offset: Int) throws(RunError) {
    let run = runs.last!
    var isSettled = false
    let isIntact = RunBlock.find(key, in: block, at: offset, of: run.info) { kind, bytes in
      isSettled = kind != .deltas
      switch kind {
      case .deltas: deltas = [UInt8](copying: bytes) + deltas
      case .tombstone: break
      case .value: value = SmallBytes(copying: bytes)
      case .expiring(let time):
        value = SmallBytes(copying: bytes)
        deadline = time
      }
    }
    guard isIntact else { throw run.fail("a block has a wrong checksum") }
    runs = isSettled ? [] : runs.dropLast()
  }
}

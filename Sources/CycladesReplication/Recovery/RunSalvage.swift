import Glibc

/// Reads what is left of damaged runs. Every method blocks.
package struct RunSalvage {
  typealias Row = RunBlock.CopiedRow
  /// Decides whether a row is kept. `isDoubtful` says that a newer one may be lost, and `value` is `nil`
  /// if only changes to the row are left.
  package typealias Filter = (
    _ key: [UInt8], _ kind: RowKind, _ value: [UInt8]?, _ isDoubtful: Bool
  ) -> Bool

  private struct Input {
    let run: Run
    /// `nil` if the whole run is lost.
    var index: RunIndex?
    var lostBlocks = Set<Int>()
    var nextBlock = 0
    /// Pending rows, in reverse order.
    var rows: [Row] = []

    var isDamaged: Bool { index == nil || !lostBlocks.isEmpty }

    init(_ run: Run) throws {
      self.run = run
      if let path = run.path {
        // Any other error says nothing about the rows.
        guard let file = try Files.ifPresent(Files.open(path, O_RDONLY)) else { return }
        Files.close(file)
        _ = try? FileParity.repair(path)
        run.attach(to: path, index: Run.readIndex(of: run.info, at: path))
      }
      index = try? run.index()
      lostBlocks = Set((0..<(index?.blockCount ?? 0)).filter { read($0) == nil })
    }

    func read(_ block: Int) -> [Row]? {
      let range = index!.range(of: block)
      return try? run.read(range) { RunBlock.rows(in: $0, at: range.lowerBound, of: run.info) }
    }

    mutating func refill() throws {
      while rows.isEmpty, nextBlock < index?.blockCount ?? 0 {
        defer { nextBlock += 1 }
        if lostBlocks.contains(nextBlock) { continue }
        guard let found = read(nextBlock) else {
          throw run.fail("a block was readable a moment ago")
        }
        rows = found.reversed()
      }
    }

    func mayHaveLost(_ key: [UInt8]) -> Bool {
      guard let index else { return true }
      return isDamaged && lostBlocks.contains(index.block(for: key))
        && index.mayContain(hash: RunIndex.hash(of: key))
    }
  }

  /// The newest first.
  private var inputs: [Input]
  /// The new run, without its sizes.
  let info: RunInfo

  /// `nil` if all rows can be read.
  init?(_ set: RunSet) throws {
    inputs = try set.all.reversed().map(Input.init)
    guard inputs.contains(where: \.isDamaged), var info = set.all.last?.info else { return nil }
    info.first = 1
    info.compacts = false
    // It must not pass for the merge of the whole runs.
    info.chain = ~info.chain
    self.info = info
  }

  /// From a key up to another, or to the end for `nil`.
  package var lostRanges: [(lower: [UInt8], upper: [UInt8]?)] {
    inputs.flatMap { input -> [(lower: [UInt8], upper: [UInt8]?)] in
      guard let index = input.index else { return [([], nil)] }
      return input.lostBlocks.sorted().filter { !input.lostBlocks.contains($0 - 1) }.map { first in
        let end = (first...).first { !input.lostBlocks.contains($0) }!
        return (
          first == 0 ? [] : index.separator(of: first),
          end < index.blockCount ? index.separator(of: end) : nil
        )
      }
    }
  }

  /// Passes the parts of one run with the newest readable row of each key, and returns that run.
  mutating func merge(fold: RunFold, keeping isKept: Filter, _ body: ([UInt8]) throws -> Void)
    throws -> Run
  {
    let builder = RunBuilder(info, rowCountMax: inputs.reduce(0) { $0 + ($1.index?.rowCount ?? 0) })
    while let key = try nextKey() {
      var (base, deltas, isDoubtful) = (Row?.none, [UInt8](), false)
      for position in inputs.indices {
        let row = inputs[position].rows.last?.key == key ? inputs[position].rows.popLast() : nil
        guard base == nil else { continue }
        if let row {
          if row.kind == .deltas { deltas = row.value + deltas } else { base = row }
        } else if inputs[position].mayHaveLost(key) {
          // Later changes may build on the lost row.
          isDoubtful = true
          deltas = []
        }
      }
      var (kind, value) = (base?.kind ?? .value, base?.kind == .tombstone ? nil : base?.value)
      if !deltas.isEmpty {
        let old = value ?? []
        kind = .value
        value = fold(old.rawSpan, deltas.rawSpan)
      }
      guard kind != .tombstone, isKept(key, kind, value, isDoubtful), let value else { continue }
      builder.add(key.rawSpan, kind, value.rawSpan)
      try builder.emitParts(of: RunFormat.partBytes, to: body)
    }
    let (finished, index, rest, _) = builder.finish()
    try RunImage(rest).forEachPart(body)
    return Run(finished, index: index)
  }

  private mutating func nextKey() throws -> [UInt8]? {
    for position in inputs.indices { try inputs[position].refill() }
    return inputs.compactMap { $0.rows.last?.key }.min { $0.rawSpan.precedes(key: $1.rawSpan) }
  }
}

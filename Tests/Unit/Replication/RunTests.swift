import CycladesPaxos
import Testing

@testable import CycladesReplication

@Suite struct RunTests {
  private static let fold: RunFold = { [UInt8](copying: $0) + [UInt8](copying: $1) }

  private static func rows(_ changes: [[UInt8]: (RowKind, [UInt8])]) -> RowBuffer {
    var rows = RowBuffer(byteCountEstimate: 0)
    for (key, (kind, value)) in changes { rows.add(key.rawSpan, kind, value.rawSpan) }
    return rows
  }

  /// Keeps the runs in memory, but lets them count as written.
  private static func mergeAll(_ set: inout RunSet) throws {
    while let inputs = set.nextMerge(isDurable: { _ in true }) {
      let merge = RunMerge(inputs, fold: fold)
      var image: [UInt8] = []
      try merge.forEachPart(byteCountTarget: 0) { image += $0 }
      let run = try #require(merge.run)
      let rest = set.all.filter { $0.info.last < run.info.first || $0.info.first > run.info.last }
      let merged = try Run(run.info, index: run.index(), image: image)
      set = RunSet((rest + [merged]).sorted { $0.info.first < $1.info.first })
    }
  }

  @Test("replicas that merge at their own pace end with equal runs", arguments: UInt64(1)...3)
  func pace(seed: UInt64) throws {
    var random = SplitMix(seed: seed)
    var (prompt, late) = (RunSet(), RunSet())
    var model: [[UInt8]: [UInt8]] = [:]
    let keys = (0..<600).map { Array("key \($0)".utf8) }
    for seal in 1...120 {
      var changes: [[UInt8]: (RowKind, [UInt8])] = [:]
      for key in keys.shuffled(using: &random).prefix(seal == 1 ? 600 : 12) {
        let value = [UInt8](repeating: UInt8(seal), count: .random(in: 1..<200, using: &random))
        switch Int.random(in: 0..<4, using: &random) {
        case 0: (changes[key], model[key]) = ((.tombstone, []), nil)
        case 1 where model[key] != nil:
          (changes[key], model[key]) = ((.deltas, value), model[key]! + value)
        default: (changes[key], model[key]) = ((.value, value), value)
        }
      }
      prompt.seal(Self.rows(changes), at: UInt64(seal), compacts: seal == 50)
      late.seal(Self.rows(changes), at: UInt64(seal), compacts: seal == 50)
      try Self.mergeAll(&prompt)
      if seal % 37 == 0 { try Self.mergeAll(&late) }
      #expect(prompt.count <= 12)
    }
    for set in [prompt, late] {
      for key in keys {
        var lookup = RunLookup(key, in: set)
        try lookup.finish()
        let found = lookup.value?.withBytes { [UInt8](copying: $0) + lookup.deltas }
        #expect(found == model[key])
      }
    }
    try Self.mergeAll(&late)
    #expect(prompt.all.map(\.info) == late.all.map(\.info))
    #expect(prompt.all.map(\.image) == late.all.map(\.image))
  }

  @Test func aMergeDropsExpiredRows() throws {
    var set = RunSet()
    let rows = Self.rows([[1]: (.expiring(deadline: 5), [1]), [2]: (.expiring(deadline: 6), [2])])
    set.seal(rows, at: 1, compacts: false)
    set.seal(Self.rows([:]), at: 5, compacts: true)
    try Self.mergeAll(&set)
    let deadlines = try [[1], [2]].map { (key: [UInt8]) in
      var lookup = RunLookup(key, in: set)
      try lookup.finish()
      return lookup.value.map { _ in lookup.deadline }
    }
    #expect(deadlines == [nil, 6])
  }

  @Test func bytesAreFoundBetweenTheHeadersOfFrames() {
    let run = (0..<2 * RunFormat.partBytes + 99).map { UInt8(truncatingIfNeeded: $0 % 251) }
    let header = [UInt8](repeating: 255, count: WireHeader.byteCount)
    var file = header
    RunImage(run).forEachPart { file += header + $0 }
    #expect(RunFormat.frameOffsets(byteCount: run.count).suffix(2).first == file.count)
    let edge = RunFormat.partBytes
    for range in [0..<1, 5..<edge, edge - 1..<edge + 1, edge..<edge + 7, 3..<run.count] {
      let bytes = Array(file[RunFormat.fileRange(of: range)])
      let found = RunFormat.withoutHeaders(bytes.rawSpan, of: range) { [UInt8](copying: $0) }
      #expect(found == Array(run[range]))
    }
  }
}

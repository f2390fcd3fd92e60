import CycladesPaxos

/// Applies joined deltas to a value, which is empty if there is none. The result must depend on
/// nothing else, and not on how the deltas are split among calls.
package typealias RunFold = @Sendable (_ base: RawSpan, _ deltas: RawSpan) -> [UInt8]

/// A machine that keeps a part of its state in runs. Its snapshots name them, and its host writes,
/// merges, repairs and transfers their files.
package protocol RunMachine: AnyObject {
  var runs: RunSet { get set }
  var fold: RunFold { get }
  /// About the size of its rows, sealed or not, without those that are replaced or deleted.
  var liveByteCount: Int { get }
  /// About the size of the rows that are in no run yet.
  var unsealedByteCount: Int { get }
}

extension RunMachine {
  /// About the size of a run with all of those.
  package var compactedByteCount: Int { liveByteCount + liveByteCount / 8 }
}

/// The sealed rows of a replica: an ordered map of bytes, as a log-structured merge tree.
///
/// Replicas seal at the same entries, and merge at their own pace by one rule. A copy is a consistent
/// view, which pins its files.
package struct RunSet: Sendable {
  /// The oldest first.
  private(set) var all: [Run] = []

  /// How many runs of about the same size are merged.
  private static let fanIn = 4
  /// A merge around a lost run is one that no other replica makes, so it waits for this many runs.
  private static let unmergedCountMax = 16

  package init() {}
  init(_ runs: [Run]) { all = runs }

  package var sealCount: UInt64 { all.last?.info.last ?? 0 }
  /// A digest of all rows that were ever sealed.
  package var chain: UInt64 { all.last?.info.chain ?? 0 }
  package var count: Int { all.count }
  package var byteCount: Int { all.reduce(0) { $0 + $1.info.byteCount } }
  package var oldestByteCount: Int { all.first?.info.byteCount ?? 0 }
  /// Whether a compaction was asked for, and has not ended.
  package var awaitsCompaction: Bool { all.dropFirst().contains(where: \.info.compacts) }
  package var awaitsRepair: Bool { all.contains { $0.health == .damaged } }
  package var damagedCount: Int { all.count { $0.health != .intact } }

  /// Of the indexes and filters, which stay in memory.
  package var indexByteCount: Int { all.reduce(0) { $0 + $1.info.byteCount - $1.info.indexOffset } }
  package var unwrittenByteCount: Int { all.reduce(0) { $0 + ($1.image?.count ?? 0) } }

  /// Adds the newest run.
  ///
  /// - Parameter compacts: Whether all runs are to be merged, because much of them is dead.
  package mutating func seal(_ rows: RowBuffer, at time: UInt64, compacts: Bool) {
    let number = sealCount + 1
    var (info, index, image, digest) = rows.build(
      RunInfo(first: number, last: number, chain: 0, time: time, compacts: compacts)
    ).finish()
    var link = Reply()
    for part in [digest, time, compacts ? 1 : 0] { link.append(littleEndian: part) }
    info.chain = WireHeader.checksum(ofBody: link.bytes.rawSpan, cluster: chain).low
    all.append(Run(info, index: index, image: image))
  }

  /// - Parameter fold: `nil` gives the newest row of each key as it is.
  package func cursor(from key: [UInt8], fold: RunFold?) throws -> RunCursor {
    try RunCursor(all, from: key, fold: fold)
  }

  /// The runs to merge next.
  ///
  /// The rule looks at the shortest prefix first, and so finds the merges that a replica would have made
  /// had it never fallen behind. All replicas therefore build the same runs.
  func nextMerge(isDurable: (Run) -> Bool = { $0.path != nil }) -> [Run]? {
    let durable = all.prefix(while: isDurable)
    if let last = durable.dropFirst().lastIndex(where: \.info.compacts) {
      return Array(all[...last])
    }
    var newerBytes = 0
    for last in durable.indices.dropFirst() {
      newerBytes += all[last].info.indexOffset
      // This bounds the disk at one and a half times the oldest run.
      if 2 * newerBytes >= all[0].info.indexOffset, last >= 2 { return Array(all[...last]) }
      let first = last - Self.fanIn + 1
      guard first > 0 else { continue }
      let rest = all[(first + 1)...last].reduce(0) { $0 + $1.info.indexOffset }
      // Counting seals too bounds the number of runs when they shrink.
      if rest >= 2 * all[first].info.indexOffset
        || all[last].info.last - all[first].info.last >= 2 * all[first].sealCount
      {
        return Array(all[first...last])
      }
    }
    return nil
  }

  /// Like `nextMerge`, but without damaged runs. Those between two lost ones are merged on their own.
  func nextIntactMerge(avoidsLostRuns: Bool = true) -> [Run]? {
    func isIntact(_ runs: [Run]) -> Bool { runs.allSatisfy { $0.health == .intact } }
    guard let next = nextMerge() else { return nil }
    if isIntact(next) { return next }
    guard avoidsLostRuns, all.count > Self.unmergedCountMax else { return nil }
    return all.split { $0.health == .lost }.compactMap { RunSet(Array($0)).nextMerge() }
      .first(where: isIntact)
  }

  /// The durable runs that hold the same seals as another.
  func positions(coveredBy info: RunInfo) -> ClosedRange<Int>? {
    guard let first = all.firstIndex(where: { $0.info.first == info.first }),
      let last = all.firstIndex(where: { $0.info.last == info.last && $0.info.chain == info.chain }
      ), all[first...last].allSatisfy({ $0.path != nil })
    else { return nil }
    return first...last
  }

  /// Puts a run in the place of those that it covers, if they are still there.
  mutating func adopt(_ run: Run) {
    if let positions = positions(coveredBy: run.info) {
      all.replaceSubrange(positions, with: [run])
    }
  }
}

extension Run {
  var sealCount: UInt64 { info.last - info.first + 1 }
}

package import CycladesReplication

/// The chains of an archive, by the names of their files.
package struct ArchiveListing {
  package struct Chain {
    package let name: String
    /// In order.
    package let segments: [(name: String, markedAt: UInt64)]

    var markedAt: UInt64 { segments.last?.markedAt ?? 0 }

    /// Of its first segments, those through the last mark up to a time; `nil` if there is none.
    func prefix(_ count: Int = .max, through time: UInt64? = nil) -> Chain? {
      segments.prefix(count).lastIndex { $0.markedAt > 0 && $0.markedAt <= time ?? .max }.map {
        Chain(name: name, segments: Array(segments[...$0]))
      }
    }
  }

  /// Those whose base was written, the oldest first.
  package let chains: [Chain]
  private let name: String

  package init(_ store: any ArchiveStore) throws {
    name = store.name
    chains = try Self.chainNames(in: store).compactMap { try Self.chain($0, in: store) }
  }

  /// Lists only what a time needs, or the latest: two chains that begin before it, and one after it.
  package init(_ store: any ArchiveStore, near time: UInt64?) throws {
    func first(_ count: Int, of names: [String]) throws -> [Chain] {
      try names.reduce(into: []) { found, name in
        if found.count < count, let chain = try Self.chain(name, in: store) { found.append(chain) }
      }
    }
    name = store.name
    let names = try Self.chainNames(in: store)
    let earlier = names.prefix { ArchiveFormat.time(ofChain: $0)! <= time ?? .max }
    chains =
      try first(2, of: earlier.reversed()).reversed() + first(1, of: Array(names[earlier.count...]))
  }

  init(name: String, chains: [Chain]) {
    self.name = name
    self.chains = chains
  }

  private static func chainNames(in store: any ArchiveStore) throws -> [String] {
    let names = try store.names(in: nil)
    guard names.contains(ArchiveFormat.headerName) else {
      throw ReplicationError(.foreignFolder, "\(store.name) is not an archive. Check the path")
    }
    return names.sorted().filter { ArchiveFormat.time(ofChain: $0) != nil }
  }

  private static func chain(_ name: String, in store: any ArchiveStore) throws -> Chain? {
    let files = try store.names(in: name).sorted()
    guard files.contains(where: ArchiveFormat.markers.contains) else { return nil }
    let segments = files.compactMap { file in
      ArchiveFormat.segment(named: file).map { (file, $0.time) }
    }
    return Chain(name: name, segments: segments)
  }

  /// From the first mark to the last of each stretch without a gap.
  package var ranges: [ClosedRange<UInt64>] {
    let times = chains.flatMap { $0.segments.map(\.markedAt) }.filter { $0 > 0 }.sorted()
    return times.reduce(into: []) { ranges, time in
      guard let last = ranges.last, time - last.upperBound <= ArchiveFormat.markAgeMax else {
        return ranges.append(time...time)
      }
      ranges[ranges.count - 1] = last.lowerBound...time
    }
  }

  /// The chain for a time, or for the latest, which then ends with the segment that has its mark.
  package func chain(for time: UInt64?) throws(ReplicationError) -> Chain {
    let candidates = chains.compactMap { $0.prefix(through: time) }
    let marks = candidates.map(\.markedAt)
    if let latest = marks.max(), time.map({ $0 - latest <= ArchiveFormat.markAgeMax }) ?? true {
      return candidates[marks.lastIndex(of: latest)!]
    }
    let ranges = ranges
    guard let time, let first = ranges.first, let last = ranges.last else {
      throw ReplicationError(.notDone, "\(name) has no complete copy yet. Wait for its archiver")
    }
    let place =
      if time < first.lowerBound {
        "before \(name) begins, at \(isoTime(milliseconds: first.lowerBound))"
      } else if time > last.upperBound {
        "after \(name) ends, at \(isoTime(milliseconds: last.upperBound))"
      } else {
        "in a gap of \(name), from \(isoTime(milliseconds: marks.max()!)) to "
          + isoTime(milliseconds: ranges.first { $0.lowerBound > time }!.lowerBound)
      }
    throw ReplicationError(
      .notDone, "\(isoTime(milliseconds: time)) is \(place). Choose another time")
  }
}

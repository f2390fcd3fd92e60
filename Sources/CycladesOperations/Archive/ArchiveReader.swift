import CycladesReplication
package import CycladesState

/// Rebuilds one shard from its base and its commands.
package protocol ArchiveReplay: AnyObject {
  /// Takes a part of the base's snapshot.
  func restore(_ part: RawSpan) throws
  /// Follows the last part.
  func begin(exportedRuns: [UInt8]) throws
  func apply(_ command: RawSpan, at time: UInt64) throws
  func write(to writer: inout ActorRecordWriter, shardCount: Int) throws
}

/// The chains of an archive, by the names of their files.
package struct ArchiveListing {
  package struct Chain {
    package let name: String
    /// In order.
    package let segments: [(name: String, markedAt: UInt64)]
  }

  /// Those whose base was written, the oldest first.
  package let chains: [Chain]
  private let name: String

  package init(_ store: any ArchiveStore) throws {
    name = store.name
    let names = try store.names(in: nil)
    guard names.contains(ArchiveFormat.headerName) else {
      throw ReplicationError(.foreignFolder, "\(name) is not an archive. Check the path")
    }
    chains = try names.sorted().filter { ArchiveFormat.time(ofChain: $0) != nil }.compactMap {
      chain in
      let files = try store.names(in: chain).sorted()
      guard files.contains(where: ArchiveFormat.markers.contains) else { return nil }
      let segments = files.compactMap { file in
        ArchiveFormat.segment(named: file).map { (file, $0.time) }
      }
      return Chain(name: chain, segments: segments)
    }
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
    let candidates = chains.compactMap { chain in
      chain.segments.lastIndex { $0.markedAt > 0 && $0.markedAt <= time ?? .max }.map {
        Chain(name: chain.name, segments: Array(chain.segments[...$0]))
      }
    }
    let marks = candidates.map { $0.segments.last!.markedAt }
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

/// Verifies an archive, and makes backups of it. Every method blocks.
package struct ArchiveReader {
  private let folder: ArchiveFolder
  private let listing: ArchiveListing

  /// The commands of so many bytes are replayed with one pass over the segments.
  private static let passBytesMax = 256 << 20

  package init(_ folder: ArchiveFolder) throws {
    self.folder = folder
    listing = try ArchiveListing(folder)
  }

  private func read<Content: Codable & Sendable>(_ file: String, of chain: ArchiveListing.Chain)
    throws
    -> (content: Content, checksum: UInt64)
  {
    let path = "\(chain.name)/\(file)"
    let bytes: [UInt8]
    do { bytes = try folder.read(path) } catch {
      if try folder.names(in: chain.name).contains(file) { throw error }
      throw ArchiveFormat.damage("\(folder.name)/\(path) is missing")
    }
    return try ArchiveFormat.decode(bytes, of: "\(folder.name)/\(path)")
  }

  private func forEachPart(
    of shard: Int, _ base: ArchiveFormat.Base, _ chain: ArchiveListing.Chain,
    _ body: ([UInt8]) throws -> Void
  ) throws {
    var directory = BackupDirectory(path: "\(folder.path)/\(chain.name)")
    directory.name = "\(folder.name)/\(chain.name)"
    let parts = try BackupDirectory.Reader(
      shard: shard, in: directory, expecting: base.manifest.shards[shard])
    while let part = try parts.next() { try body(part) }
  }

  /// Throws unless the segments continue the base and each other, and have all that their marks need.
  private func forEachSegment(
    of chain: ArchiveListing.Chain, _ base: ArchiveFormat.Base,
    _ body: (ArchiveFormat.Segment) -> Void
  ) throws {
    var (previous, counts) = (base.manifest.id, base.counts)
    for (file, time) in chain.segments {
      let (segment, checksum): (ArchiveFormat.Segment, UInt64) = try read(file, of: chain)
      var isWhole = segment.previous == previous && segment.mark?.time ?? 0 == time
      for (shard, commands) in segment.commands {
        isWhole = isWhole && counts.indices.contains(shard) && commands.after <= counts[shard]
        if isWhole { counts[shard] = max(counts[shard], commands.through) }
      }
      let needed = segment.mark?.counts ?? counts
      guard isWhole, needed.count == counts.count, zip(needed, counts).allSatisfy(<=) else {
        throw ArchiveFormat.damage(
          "\(folder.name)/\(chain.name)/\(file) is misplaced, or a file before it is missing")
      }
      previous = checksum
      body(segment)
    }
  }

  /// Reads every file, and returns the ranges of restorable times.
  package func check(progress: (Double) -> Void = { _ in }) throws -> [ClosedRange<UInt64>] {
    _ = try listing.chain(for: nil)
    for (index, chain) in listing.chains.enumerated() {
      progress(Double(index) / Double(listing.chains.count))
      let base: ArchiveFormat.Base = try read(ArchiveFormat.baseName, of: chain).content
      for shard in base.counts.indices { try forEachPart(of: shard, base, chain) { _ in } }
      try forEachSegment(of: chain, base) { _ in }
    }
    return listing.ranges
  }

  /// Writes a backup, one shard at a time, and returns the time of its mark.
  package func makeBackup(
    at time: UInt64?, in path: String, replay makeReplay: () -> any ArchiveReplay,
    progress: (_ completedShards: Int, _ shardCount: Int, _ byteCount: Int) throws -> Void = {
      _, _, _ in
    }
  ) throws -> UInt64 {
    let chain = try listing.chain(for: time)
    let base: ArchiveFormat.Base = try read(ArchiveFormat.baseName, of: chain).content
    var (last, byteCounts) = (ArchiveFormat.Mark?.none, base.counts.map { _ in 0 })
    try forEachSegment(of: chain, base) { segment in
      last = segment.mark
      for (shard, commands) in segment.commands { byteCounts[shard] += commands.bytes.count }
    }
    let (mark, directory) = (last!, try BackupCoordinator.claim(path))
    do {
      var manifest = AppBackup.Manifest(id: .random(in: 0 ... .max), cut: mark.cut, shards: [])
      while case let first = manifest.shards.count, first < byteCounts.count {
        var room = Self.passBytesMax
        let count = byteCounts[first...].prefix {
          room -= $0
          return room >= 0
        }.count
        var all = base.counts[first...].prefix(max(1, count)).map { ArchivedCommands(after: $0) }
        try forEachSegment(of: chain, base) { segment in
          for index in all.indices { segment.commands[first + index].map { all[index].append($0) } }
        }
        for (shard, commands) in zip(first..., all) {
          let replay = makeReplay()
          try restore(shard, base, chain, into: replay)
          try commands.forEach { count, time, command in
            if count <= mark.counts[shard] { try replay.apply(command, at: time) }
          }
          let file = try BackupDirectory.Writer(shard: shard, in: directory)
          try ActorRecordWriter.write(to: file.add) {
            try replay.write(to: &$0, shardCount: byteCounts.count)
          }
          manifest.shards.append(try file.finish())
          try progress(shard + 1, byteCounts.count, manifest.byteCount)
        }
      }
      try directory.finish(BackupDirectory.appManifest, with: manifest.encoded())
    } catch {
      directory.discard()
      throw error
    }
    return mark.time
  }

  private func restore(
    _ shard: Int, _ base: ArchiveFormat.Base, _ chain: ArchiveListing.Chain,
    into replay: any ArchiveReplay
  ) throws {
    var runs: [UInt8] = []
    try forEachPart(of: shard, base, chain) { part in
      guard part.first == BasePart.snapshot.rawValue else { return runs += part.dropFirst() }
      try replay.restore(part.rawSpan.extracting(droppingFirst: 1))
    }
    try replay.begin(exportedRuns: runs)
  }
}

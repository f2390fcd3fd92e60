import CycladesReplication
import CycladesState

/// Rebuilds one shard from its base and its commands.
package protocol ArchiveReplay: AnyObject {
  /// Takes a part of the base's snapshot.
  func restore(_ part: RawSpan) throws
  /// Takes a part of its exported runs.
  func restore(runs part: [UInt8]) throws
  /// Follows the last part.
  func begin() throws
  func apply(_ command: RawSpan, at time: UInt64) throws
  func write(to writer: inout ActorRecordWriter, shardCount: Int) throws
}

/// Verifies an archive, and makes backups of it. Every method blocks.
package struct ArchiveReader {
  private let folder: ArchiveFolder
  private let listing: ArchiveListing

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
    _ body: (ArchiveFormat.Segment) throws -> Void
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
      try body(segment)
    }
  }

  /// The part of a chain before its first damage, and that damage.
  private func verify(_ chain: ArchiveListing.Chain, readsShards: Bool) throws
    -> (intact: ArchiveListing.Chain?, damage: ReplicationError?, intactCount: Int)
  {
    var count = 0
    do {
      let base: ArchiveFormat.Base = try read(ArchiveFormat.baseName, of: chain).content
      for shard in base.counts.indices where readsShards {
        try forEachPart(of: shard, base, chain) { _ in }
      }
      try forEachSegment(of: chain, base) { _ in count += 1 }
      return (chain, nil, count)
    } catch let error as ReplicationError where error.code == .damagedLog {
      return (chain.prefix(count), error, count)
    }
  }

  /// Reads every file, and returns the ranges of restorable times.
  package func check(progress: (Double) -> Void = { _ in }) throws -> [ClosedRange<UInt64>] {
    _ = try listing.chain(for: nil)
    let results = try listing.chains.enumerated().map { index, chain in
      progress(Double(index) / Double(listing.chains.count))
      return try verify(chain, readsShards: true)
    }
    let ranges = ArchiveListing(name: folder.name, chains: results.compactMap(\.intact)).ranges
    guard let damage = results.compactMap(\.damage).first else { return ranges }
    let times = ranges.map {
      "\(isoTime(milliseconds: $0.lowerBound)) to \(isoTime(milliseconds: $0.upperBound))"
    }
    throw ArchiveFormat.damage(
      "\(damage.message). "
        + (times.isEmpty
          ? "No time can be restored from this copy of the archive"
          : "These times can still be restored: \(times.joined(separator: ", "))"))
  }

  /// Like `ArchiveListing.chain(for:)`, but with segments that can be read. The latest time is the one
  /// before a damaged end.
  package func intactChain(for time: UInt64?) throws -> ArchiveListing.Chain {
    let wanted = try listing.chain(for: time)
    var (best, damage, intactCount) = try verify(wanted, readsShards: false)
    guard let damage = damage.take() else { return wanted }
    // Chains overlap while a base is copied.
    for other in listing.chains.reversed() where other.name != wanted.name {
      guard let part = other.prefix(through: time), part.markedAt > best?.markedAt ?? 0,
        let intact = try verify(part, readsShards: false).intact,
        intact.markedAt > best?.markedAt ?? 0
      else { continue }
      best = intact
    }
    guard let best else {
      throw ArchiveFormat.damage("\(damage.message). No earlier time is intact; use another copy")
    }
    let isEnd =
      time == nil && intactCount > 0
      && wanted.segments[intactCount...].allSatisfy {
        (try? read($0.name, of: wanted).content as ArchiveFormat.Segment) == nil
      }
    if isEnd
      || best.markedAt + (time == nil ? 0 : ArchiveFormat.markAgeMax) >= time ?? wanted.markedAt
    {
      return best
    }
    throw ArchiveFormat.damage(
      "\(damage.message). The last intact time before that is \(isoTime(milliseconds: best.markedAt)): "
        + "choose it, or use another copy of the archive")
  }

  /// Writes a backup, one shard at a time, and returns the time of its mark.
  ///
  /// - Parameter makeReplay: Takes the path for a temporary folder.
  package func makeBackup(
    at time: UInt64?, in path: String, replay makeReplay: (String) throws -> any ArchiveReplay,
    progress: (_ completedShards: Int, _ shardCount: Int, _ byteCount: Int) throws -> Void = {
      _, _, _ in
    }
  ) throws -> UInt64 {
    let chain = try intactChain(for: time)
    let base: ArchiveFormat.Base = try read(ArchiveFormat.baseName, of: chain).content
    let directory = try BackupCoordinator.claim(path)
    do {
      let commands = try CommandSpool(after: base.counts, at: path + "/commands")
      var last: ArchiveFormat.Mark?
      try forEachSegment(of: chain, base) { segment in
        last = segment.mark
        try commands.add(segment.commands)
      }
      let (mark, shardCount) = (last!, base.counts.count)
      var manifest = AppBackup.Manifest(id: .random(in: 0 ... .max), cut: mark.cut, shards: [])
      for shard in 0..<shardCount {
        let replay = try makeReplay(path + "/runs")
        try forEachPart(of: shard, base, chain) { part in
          guard part.first == BasePart.snapshot.rawValue else {
            return try replay.restore(runs: Array(part.dropFirst()))
          }
          try replay.restore(part.rawSpan.extracting(droppingFirst: 1))
        }
        try replay.begin()
        try commands.forEach(of: shard) { count, time, command in
          if count <= mark.counts[shard] { try replay.apply(command, at: time) }
        }
        let file = try BackupDirectory.Writer(shard: shard, in: directory)
        try ActorRecordWriter.write(to: file.add) {
          try replay.write(to: &$0, shardCount: shardCount)
        }
        manifest.shards.append(try file.finish())
        try progress(shard + 1, shardCount, manifest.byteCount)
      }
      try directory.finish(BackupDirectory.appManifest, with: manifest.encoded())
      return mark.time
    } catch {
      directory.discard()
      throw error
    }
  }
}

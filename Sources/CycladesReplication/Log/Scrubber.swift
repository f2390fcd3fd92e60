import CycladesPaxos
import CycladesTransport
import Logging

/// Slowly re-reads the closed segments of the log and repairs bit rot.
///
/// Damage that is found while parity or a local snapshot can still replace it never has to be
/// fetched from a peer. Damage beyond the parity is reported to the host, which writes snapshots
/// until the segment can be dropped.
///
/// It reads 256 KiB every quarter of a second, and makes one pass in six hours. It evicts a segment
/// from the page cache first, so that the disk is read. A step blocks the event loop, so it
/// examines only pages that earlier steps have prefetched; a write of many megabytes is examined
/// once all of it has been requested.
struct Scrubber {
  private var file: MappedFile?
  private var offset = 0
  /// The file has been prefetched up to this offset.
  private var fetched = 0
  /// The current or next segment.
  private var number: UInt64 = 0
  private var nextStepAt: UInt64 = 0
  private var roundBeganAt: UInt64?
  /// Complete passes since the start.
  private(set) var rounds: UInt64 = 0

  private static let stepInterval: UInt64 = 250_000_000
  private static let stepBytes = 256 << 10
  /// The most that a step prefetches: more than it examines, so that prefetching gets ahead.
  private static let fetchedBytes = 2 * stepBytes
  private static let roundInterval: UInt64 = 6 * 3_600_000_000_000

  /// The result of one step.
  struct Findings {
    var counts = RecoveryCounts()
    /// Segments with damage beyond repair.
    var damaged: [UInt64] = []
  }

  /// Runs a step if one is due; `nil` otherwise.
  mutating func tick(_ now: UInt64, _ log: Log, cluster: UInt64) throws(ReplicationError)
    -> Findings?
  {
    // A dropped segment keeps its blocks while it is mapped.
    if file != nil, number < log.segments.first?.number ?? .max { file = nil }
    guard now >= nextStepAt, log.segments.count > 1 else { return nil }
    nextStepAt = now + Scrubber.stepInterval
    if file == nil, number == 0 {
      if let roundBeganAt, now - roundBeganAt < Scrubber.roundInterval { return nil }
      roundBeganAt = now
    }
    return try step(log, cluster: cluster)
  }

  /// Reads one stretch, or the rest of a segment.
  mutating func step(_ log: Log, cluster: UInt64) throws(ReplicationError) -> Findings {
    var findings = Findings()
    // Skip the segment that is being written, and any that were dropped.
    guard let segment = log.segments.dropLast().first(where: { $0.number >= max(number, 1) }) else {
      number = 0
      file = nil
      rounds += 1
      return findings
    }
    if file?.number != UInt32(segment.number) {
      number = segment.number
      offset = 0
      fetched = 0
      Files.evictPages(segment.descriptor)
      file = try MappedFile(segment, log.folder.identity.log, cluster, readsAhead: false)
    }
    guard let file else { return findings }
    let end = offset + Scrubber.stepBytes
    var wanted = end + MappedFile.stretch
    while offset < end, isFetched(file, offset + MappedFile.stretch) {
      guard offset < segment.byteCount, let write = file.write(from: offset),
        write.start < segment.byteCount
      else {
        number += 1
        self.file = nil
        return findings
      }
      wanted = max(wanted, write.start + write.byteCount)
      guard isFetched(file, write.start + write.byteCount) else { break }
      if write.start > offset { findings.damaged.append(segment.number) }
      try check(write, file, segment, &findings)
      offset = write.start + write.byteCount
    }
    file.unmapPages(resumingAt: offset)
    wanted = min(wanted, fetched + Scrubber.fetchedBytes, file.byteCount)
    if wanted > fetched {
      Files.prefetchPages(segment.descriptor, in: fetched..<wanted)
      fetched = wanted
    }
    return findings
  }

  private func isFetched(_ file: MappedFile, _ end: Int) -> Bool {
    min(end, file.byteCount) <= fetched
  }

  private func check(
    _ write: LogWrite, _ file: MappedFile, _ segment: LogSegment, _ findings: inout Findings
  ) throws(ReplicationError) {
    if file.check(write) == .whole {
      findings.counts[.wholeWrite] += 1
      return
    }
    var copy = file.copy(write)
    switch file.repair(&copy, write) {
    case .none:
      findings.counts[.bytesLost] += UInt64(write.length)
      findings.damaged.append(segment.number)
      return
    case .parity: findings.counts[.parityRepaired] += 1
    case .records: findings.counts[.recordsRepaired] += 1
    }
    do {
      try Files.repair(segment.descriptor, file.path, with: copy, at: write.start)
      try Files.sync(segment.descriptor, file.path)
    } catch {
      // The disk refuses the repair. Everything else in the segment has long been durable.
      findings.damaged.append(segment.number)
    }
  }
}

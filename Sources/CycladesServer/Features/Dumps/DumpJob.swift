import CycladesReplication
import CycladesStore
import CycladesTransport
import DequeModule

/// Downloads shards from their leaders into an RDB file. It stops when it is released.
///
/// All shards take their snapshots at the start, each after a linearizable read, so the file has
/// every write that was acknowledged before. Splits and merges can delay that start, and moves wait
/// for the end. A failover or log compaction interrupts a download; the job then begins again. A shard
/// has one snapshot at a time, so the job waits for other jobs, backups and compactions.
final class DumpJob {
  private struct Download {
    let shard: Int
    let slots: Range<Int>
    var nextPart = 0
  }

  let file: DumpFile
  private let cluster: ClusterView
  private let memory: MemoryManager
  /// Which shards the file has, besides the function libraries.
  private let includes: (Int) -> Bool
  /// Whether those are the shards that this node leads.
  private let isOfNode: Bool
  /// Gets the size of the finished file.
  private let done: (Result<Int, any Error>) -> Void
  /// Names the current attempt to the shards, and tells its late replies from those of others.
  private var attemptID: Int64 = 0
  private var attemptsLeft = 20
  /// Until then, an attempt does not count if a shard's snapshot is taken, or its slots are changing.
  private let waitsUntil: Instant
  /// The unfinished shards. They take turns, so that none of them seems abandoned.
  private var downloads: Deque<Download> = []
  private var cut: ConsistentCut?

  private static let snapshotWaitMax = Duration.seconds(600)

  init(
    _ cluster: ClusterView, memory: MemoryManager, isOfNode: Bool = false,
    including includes: @escaping (Int) -> Bool,
    done: @escaping (Result<Int, any Error>) -> Void
  ) {
    self.includes = includes
    self.isOfNode = isOfNode
    self.cluster = cluster
    self.memory = memory
    self.done = done
    waitsUntil = cluster.reactor.now + Self.snapshotWaitMax
    file = DumpFile(in: cluster.configuration.directory, reactor: cluster.reactor)
    begin()
  }

  /// Frees the snapshots at the shards.
  func cancel() {
    cut.take()?.end()
    for download in downloads {
      let query = PackedCommand.download(attemptID, part: nil)
      cluster.host.read(UInt32(download.shard), .ignored, query.rawSpan)
    }
    (downloads, attemptID) = ([], .random(in: 0 ... .max))
  }

  private func begin() {
    attemptID = .random(in: 0 ... .max)
    // A host that a test supplies has no cluster map.
    guard cluster.rebalancer != nil else {
      return write({ try $0.begin(functions: []) }, then: { job, _ in job.takeSnapshots() })
    }
    cluster.refreshMap { [weak self, attemptID] in
      guard let self, attemptID == self.attemptID else { return }
      guard let functions = cluster.map?.functions.all.map(\.code) else {
        return retry("the cluster map is not available")
      }
      let isPart = isOfNode && !cluster.table.shards.allSatisfy(includes)
      write(
        { try $0.begin(functions: functions, isPart: isPart) },
        then: { job, _ in job.takeSnapshots() })
    }
  }

  private func takeSnapshots() {
    cluster.refreshSplits()
    guard cluster.table.shards.count(where: includes) > 1 else { return fetchHeads() }
    cut = ConsistentCut(cluster, atMost: .seconds(1)) { [weak self, attemptID] in
      if let self, attemptID == self.attemptID { fetchHeads() }
    }
  }

  private func fetchHeads() {
    let shards = cluster.table.shards.filter(includes)
    downloads = Deque(shards.map { Download(shard: $0, slots: cluster.table.slots(of: $0)) })
    if shards.isEmpty { return downloadNext() }
    var heads: [(download: Download, part: [UInt8])] = []
    for download in downloads {
      fetch(download) { job, part in
        heads.append((download, part ?? []))
        guard heads.count == shards.count else { return }
        for index in job.downloads.indices { job.downloads[index].nextPart = 1 }
        guard let cut = job.cut.take() else { return job.append(heads) }
        cut.end { [weak job] in
          $0 ? job?.append(heads) : job?.wait("writes could not be paused in all shards")
        }
      }
    }
  }

  private func downloadNext() {
    guard let download = downloads.first else {
      return write({ try $0.finish() }, then: { job, byteCount in job.done(.success(byteCount)) })
    }
    fetch(download) { job, part in
      var next = job.downloads.removeFirst()
      guard let part else { return job.downloadNext() }
      next.nextPart += 1
      job.downloads.append(next)
      job.append([(download, part)])
    }
  }

  private func append(_ parts: [(download: Download, part: [UInt8])]) {
    write(
      { file in
        for (download, part) in parts {
          try file.add(part, of: download.shard, slots: download.slots)
        }
      }, then: { job, _ in job.downloadNext() })
  }

  /// Calls `receive` with a shard's next part, or with `nil` after its last.
  private func fetch(_ download: Download, _ receive: @escaping (DumpJob, [UInt8]?) -> Void) {
    let query = PackedCommand.download(attemptID, part: download.nextPart)
    cluster.read(query, from: UInt32(download.shard)) { [weak self, attemptID] outcome, reply in
      guard let self, attemptID == self.attemptID else { return }
      guard outcome == .done else { return retry("shard \(download.shard) has no leader") }
      guard !RESPReader.isError(reply.rawSpan) else {
        let text = String(decoding: reply.dropFirst().dropLast(2), as: UTF8.self)
        let cause = "shard \(download.shard) replied \(text)"
        return download.nextPart == 0 && text.hasPrefix("TRYAGAIN") ? wait(cause) : retry(cause)
      }
      receive(self, RESPReader.strings(reply.rawSpan).first)
    }
  }

  /// Calls `next` with the size of the file after `work`.
  private func write(
    _ work: @escaping @Sendable (DumpFile.Contents) throws -> Void,
    then next: @escaping (DumpJob, Int) -> Void
  ) {
    // The log must never run out of space for this file.
    if memory.isDiskFull { return fail("the disk of this node is almost full") }
    file.perform { contents in
      try work(contents)
      return contents.byteCount
    } then: { [weak self, attemptID] result in
      guard let self, attemptID == self.attemptID else { return }
      switch result {
      case .success(let byteCount): next(self, byteCount)
      case .failure(let error as StoreError):
        error.code == .badPlacement ? wait("\(error)") : retry("\(error)")
      case .failure(let error): fail("\(error)")
      }
    }
  }

  private func wait(_ cause: String) { retry(cause, counts: cluster.reactor.now >= waitsUntil) }

  private func retry(_ cause: String, counts: Bool = true) {
    if counts { attemptsLeft -= 1 }
    guard attemptsLeft > 0 else { return fail(cause) }
    cancel()
    // At random, so that two jobs that want the same shards do not keep meeting.
    cluster.reactor.schedule(after: .milliseconds(.random(in: 200...1000))) { [weak self] in
      self?.begin()
    }
  }

  private func fail(_ cause: String) {
    cancel()
    done(.failure(ReplicationError(.ioFailed, cause)))
  }
}

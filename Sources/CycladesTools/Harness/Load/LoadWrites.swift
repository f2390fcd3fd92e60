import CycladesTransport
package import Synchronization

/// State shared between a load run and the thread that watches it.
package final class LoadProgress: Sendable {
  /// Successful commands so far.
  package let succeeded = Atomic<Int>(0)
  /// Writes refused so far.
  package let refused = Atomic<Int>(0)
  /// The longest time between two successes, in nanoseconds; the watcher may reset it.
  package let longestGap = Atomic<UInt64>(0)
  /// When set, no new command is sent; those that wait for a reply are still awaited.
  package let isStopping = Atomic<Bool>(false)

  package init() {}
}

/// Writes keys with `SET`: each once, or in a loop until stopped.
///
/// A key belongs to one lane, so two writes of it are never in flight on two live connections. A
/// refused or lost write is retried with a new sequence number.
package struct LoadWrites: LoadWorkload, Sendable {
  package private(set) var history: WriteHistory
  package private(set) var latency = LoadHistogram()
  /// Error replies that say the write was not done.
  package private(set) var refusedCount = 0
  /// Writes without a reply, or with one that leaves the outcome open.
  package private(set) var uncertainCount = 0
  /// The first error reply, verbatim.
  package private(set) var firstError: String?
  private let start: UInt64
  private var lastAcknowledgement: UInt64

  private let isEndless: Bool
  private let laneCount: Int
  private var nextKey: [Int]
  private var retries: [[Int]]
  private let progress: LoadProgress

  package init(_ history: WriteHistory, lanes: Int, isEndless: Bool, progress: LoadProgress) {
    self.history = history
    self.isEndless = isEndless
    self.progress = progress
    laneCount = lanes
    start = monotonicNanoseconds()
    lastAcknowledgement = start
    nextKey = Array(0..<lanes)
    retries = .init(repeating: [], count: lanes)
  }

  /// Seconds from the creation of the workload to the last acknowledged write.
  var seconds: Double { Double(lastAcknowledgement - start) / 1e9 }

  package mutating func next(lane: Int, into output: inout [UInt8]) -> LoadWrite? {
    if progress.isStopping.load(ordering: .relaxed) { return nil }
    guard let key = retries[lane].popLast() ?? advance(lane) else { return nil }
    let write = LoadWrite(key: key, sequence: history.issue(key))
    write.appendSet(to: &output)
    return write
  }

  private mutating func advance(_ lane: Int) -> Int? {
    if nextKey[lane] >= history.keyCount && isEndless { nextKey[lane] = lane }
    guard nextKey[lane] < history.keyCount else { return nil }
    defer { nextKey[lane] += laneCount }
    return nextKey[lane]
  }

  package mutating func complete(
    _ write: LoadWrite, lane: Int, _ reply: borrowing LoadReply, sent: UInt64, now: UInt64
  ) -> LoadPace {
    if reply.kind == .simple && reply.payloadStarts(with: "OK") {
      history.acknowledge(write)
      latency.record(now - sent)
      progress.longestGap.max(now - lastAcknowledgement, ordering: .relaxed)
      lastAcknowledgement = now
      progress.succeeded.add(1, ordering: .relaxed)
      return .proceed
    }
    if firstError == nil { firstError = reply.text }
    if Self.isDefiniteFailure(reply) {
      refusedCount += 1
      progress.refused.add(1, ordering: .relaxed)
      retries[lane].append(write.key)
    } else {
      lost(write, lane: lane)
    }
    return .backOff
  }

  package mutating func lost(_ write: LoadWrite, lane: Int) {
    uncertainCount += 1
    history.markUncertain(write)
    retries[lane].append(write.key)
  }

  /// Whether an error reply promises that the write did not and will not happen.
  private static func isDefiniteFailure(_ reply: borrowing LoadReply) -> Bool {
    guard reply.kind == .error else { return false }
    for prefix in ["CLUSTERDOWN", "TRYAGAIN", "MOVED", "CROSSSLOT", "OOM", "LOADING"]
    where reply.payloadStarts(with: prefix) {
      return true
    }
    return false
  }
}

import CycladesPaxos
import CycladesTransport
import Logging
import Synchronization

/// A host's knowledge of stalls: its reactor's, its siblings' and its peers'. Owns the `Watchdog`.
///
/// Times are in nanoseconds of the reactor's clock.
final class StallTracker {
  let activity = ReactorActivity()
  /// The node's other reactors.
  var siblings: [ReactorActivity] = []
  /// The peers with another number of reactors, whose frames may have to pass through a sibling.
  var relayedPeers: Set<NodeID> = []
  private var reportedAt: [NodeID: UInt64] = [:]
  /// A stall counts as going on for this long after its last report.
  private let validity: UInt64
  private var thread: ReactorThread?

  init(_ timing: Timing) { validity = timing.electionTimeout / 2 }

  deinit { stop() }

  /// Starts a watchdog for the calling thread.
  func startWatchdog(_ configuration: Watchdog.Configuration, logger: Logger) throws {
    var limits = ReactorConfiguration()
    limits.io = .epoll
    limits.connectionsMax = 1
    limits.receiveBlocks = 1
    limits.receiveBlockSize = 4096
    // `stop` blocks the host, so it must not wait for a peer that is stopping or frozen too.
    limits.flushTimeout = .milliseconds(1)
    var quiet = logger
    quiet.logLevel = max(logger.logLevel, .warning)
    let (activity, clock) = (activity, ThreadClock())
    thread = try ReactorThread.start(name: "watchdog", configuration: limits, logger: quiet) {
      Watchdog(configuration, watching: activity, on: $0, logger: logger) { clock.nanoseconds }
        .run()
    }
  }

  /// Waits for the watchdog's thread, which must not use OpenSSL while the process exits.
  func stop() {
    thread?.stop()
    thread.take()?.join()
  }

  /// Records the host's tick. Returns for how long since the last one this reactor was stalled, and
  /// for how long a sibling was.
  func tick(now: UInt64) -> (own: UInt64, sibling: UInt64) {
    let previous = activity.tickedAt.exchange(now, ordering: .relaxed)
    // `now` dates from before a stall in the same loop iteration, which the next tick then reports.
    let end = min(now, activity.stalledAt.load(ordering: .relaxed))
    let isSiblingStalled = siblings.contains { isStalled($0, now: now) }
    return (end > previous ? end - previous : 0, isSiblingStalled ? now - previous : 0)
  }

  func noteStall(of peer: NodeID, now: UInt64) { reportedAt[peer] = now }

  func forget(_ peer: NodeID) {
    relayedPeers.remove(peer)
    reportedAt[peer] = nil
    activity.lostPeers.withLock { _ = $0.remove(peer) }
  }

  func isStalled(_ peer: NodeID, now: UInt64) -> Bool {
    reportedAt[peer].map { now < $0 + validity } ?? false
  }

  /// Whether a reactor of this node is stalled, or just was.
  func isNodeStalled(now: UInt64) -> Bool {
    isStalled(activity, now: now) || siblings.contains { isStalled($0, now: now) }
  }

  private func isStalled(_ reactor: ReactorActivity, now: UInt64) -> Bool {
    let stalledAt = reactor.stalledAt.load(ordering: .relaxed)
    return stalledAt > 0 && now < stalledAt + validity
  }
}

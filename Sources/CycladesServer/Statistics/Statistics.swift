import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The counters, command latencies and slow log of one reactor.
final class Statistics {
  var counters = ServerCounters()
  let times = Guarded(CommandTimes())
  /// Slow commands of the shards on this reactor.
  let slowLog: SlowLog
  let traffic: Traffic
  /// What INFO last collected, by node and reactor.
  var lastCounters: [NodeID: [Int: KeyspaceCounters]] = [:]
  let startedAt: Instant
  /// 40 random hexadecimal digits, by which clients notice a restart.
  private(set) lazy var runID = (0..<40).map { _ in String(Int.random(in: 0..<16), radix: 16) }
    .joined()

  init(_ share: HostShare, now: Instant) {
    slowLog = SlowLog(first: share.index, step: share.count)
    traffic = Traffic(now: now)
    startedAt = now
  }

  /// Counts an error reply, and charges it to a command if its code is known.
  func record(error: RawSpan, of command: UInt16?) {
    counters.errors.note(error)
    if let command { times.value.failed(command) }
  }

  /// CONFIG RESETSTAT
  func reset() {
    counters = ServerCounters()
    times.value = CommandTimes()
    traffic.reset()
    lastCounters = [:]
  }
}

/// The counters of one reactor since it started, or since CONFIG RESETSTAT.
struct ServerCounters {
  var connections: UInt64 = 0
  var rejectedConnections: UInt64 = 0
  var protocolErrors: UInt64 = 0
  /// Commands that were refused for lack of a leader, time or space, through no fault of the
  /// client.
  var refusals: UInt64 = 0
  /// Messages that clients of this node published.
  var messages: UInt64 = 0
  /// Pops whose elements were restored because their client was gone.
  var restoredPops: UInt64 = 0
  /// Commands that a shard returned after a split, and that were redirected.
  var returnedCommands: UInt64 = 0
  /// Keys evicted from the shards that this node leads.
  var evictedKeys: UInt64 = 0
  /// Clients that were disconnected for not reading.
  var slowSubscribers: UInt64 = 0
  /// Commands answered with UNKNOWNOUTCOME.
  var unknownOutcomes: UInt64 = 0
  var errors = ErrorCounts()

  mutating func note(_ outcome: Outcome) {
    switch outcome {
    case .done: break
    case .notDone: refusals += 1
    case .unknown: unknownOutcomes += 1
    }
  }
}

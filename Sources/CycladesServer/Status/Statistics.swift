import CycladesReplication
import CycladesStore
import CycladesTransport

/// The counters, command latencies and slow log of one reactor.
final class Statistics {
  var counters = ServerCounters()
  let times = Guarded(CommandTimes())
  /// Slow commands of the shards on this reactor.
  let slowLog: SlowLog
  var commandRate: GrowthRate
  let startedAt: Instant

  init(_ share: HostShare, now: Instant) {
    slowLog = SlowLog(first: share.index, step: share.count)
    commandRate = GrowthRate(at: now)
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
  /// Subscribers that were disconnected for not reading.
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

/// The rate at which a counter grew between its last two samples.
struct GrowthRate {
  private var last: (count: UInt64, at: Instant)
  private var rate: UInt64 = 0

  /// Starts with a count of 0.
  init(at now: Instant) { last = (0, now) }

  /// Samples the counter. Within a second of the last sample, it returns the same rate.
  mutating func perSecond(_ count: UInt64, at now: Instant) -> UInt64 {
    let time = (now - last.at) / .milliseconds(1)
    guard time >= 1000 else { return rate }
    // CONFIG RESETSTAT may have reset the counter.
    rate = count < last.count ? 0 : (count - last.count) * 1000 / UInt64(time)
    last = (count, now)
    return rate
  }
}

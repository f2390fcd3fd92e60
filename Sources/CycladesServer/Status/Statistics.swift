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
    if let command { times.value.erred(command) }
  }

  /// CONFIG RESETSTAT
  func reset() {
    counters = ServerCounters()
    times.value = CommandTimes()
  }
}

/// What the clients of a node did since it started, or since CONFIG RESETSTAT.
struct ServerCounters {
  var connections: UInt64 = 0
  var rejectedConnections: UInt64 = 0
  var protocolErrors: UInt64 = 0
  /// Commands that were not executed for want of a leader, of time, or of room: through no fault of their clients.
  var refusals: UInt64 = 0
  /// Messages that clients of this node published.
  var messages: UInt64 = 0
  /// Elements that were popped for clients that had left, and were put back.
  var popsPutBack: UInt64 = 0
  /// Commands that came to a shard from which their keys had just left, and were taken there.
  var returnedCommands: UInt64 = 0
  /// Keys that shards led by this node removed to make room.
  var evictedKeys: UInt64 = 0
  /// Clients that were closed because they listened but did not read.
  var slowListeners: UInt64 = 0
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

/// How fast a count grows, as of the last two times that somebody asked.
struct GrowthRate {
  private var last: (count: UInt64, at: Instant)
  private var rate: UInt64 = 0

  /// Of a count that is 0 now.
  init(at now: Instant) { last = (0, now) }

  /// Asked again within a second, it answers the same.
  mutating func perSecond(_ count: UInt64, at now: Instant) -> UInt64 {
    let time = (now - last.at) / .milliseconds(1)
    guard time >= 1000 else { return rate }
    // CONFIG RESETSTAT may have begun anew.
    rate = count < last.count ? 0 : (count - last.count) * 1000 / UInt64(time)
    last = (count, now)
    return rate
  }
}

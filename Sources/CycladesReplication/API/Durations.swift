public import CycladesPaxos
import CycladesTransport

// `Duration` spellings of the settings that are stored in nanoseconds.

extension Timing {
  /// Makes a timing from durations. The two election delays default to 0.3 election timeouts.
  public init(
    heartbeat: Duration, electionTimeout: Duration, rankDelay: Duration? = nil,
    jitter: Duration? = nil, diskTimeout: Duration = .seconds(2),
    returnDelay: Duration = .seconds(3), quiescence: Duration = .milliseconds(500)
  ) {
    let delay = electionTimeout.nanosecondsClamped / 10 * 3
    self.init(
      heartbeat: heartbeat.nanosecondsClamped, electionTimeout: electionTimeout.nanosecondsClamped,
      rankDelay: rankDelay?.nanosecondsClamped ?? delay,
      jitter: jitter?.nanosecondsClamped ?? delay,
      diskTimeout: diskTimeout.nanosecondsClamped, returnDelay: returnDelay.nanosecondsClamped,
      quiescence: quiescence.nanosecondsClamped)
  }
}

extension Lease {
  /// Makes a lease from a duration.
  public init(duration: Duration, maximumDrift: UInt64 = 10) {
    self.init(duration: duration.nanosecondsClamped, maximumDrift: maximumDrift)
  }
}

extension HostLimits {
  /// The request timeout: ``timeoutNanoseconds`` as a duration.
  public var timeout: Duration {
    get { .nanoseconds(timeoutNanoseconds) }
    set { timeoutNanoseconds = newValue.nanosecondsClamped }
  }
}

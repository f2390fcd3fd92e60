/// How often and how soon the failed messages and timers of a type of actor run again.
///
/// ```swift
/// static let retryPolicy = ActorRetryPolicy(
///   attemptsMax: 8, firstDelay: .seconds(60), delayMax: .seconds(3600))
/// ```
///
/// Its delays outlast failovers and deploys, and follow the virtual time of ``InMemoryActors``.
public struct ActorRetryPolicy: Sendable, Hashable {
  /// A message is set aside when it has failed this often; `nil` takes ``ActorOptions/messageAttemptsMax``.
  public let attemptsMax: Int?
  /// The wait after the first failure.
  public let firstDelay: Duration
  /// Each further failure multiplies the wait by this.
  public let factor: Double
  /// The longest wait.
  public let delayMax: Duration

  private static let delays = Duration.milliseconds(1)...Duration.seconds(366 * 86400)

  /// Makes a policy. Delays range from a millisecond to a year, and `delayMax` is by default 300 times
  /// `firstDelay`.
  public init(
    attemptsMax: Int? = nil, firstDelay: Duration = .milliseconds(100), factor: Double = 2,
    delayMax: Duration? = nil
  ) {
    let longest = Self.delays.upperBound
    self.attemptsMax = attemptsMax
    self.firstDelay = firstDelay
    self.factor = factor
    self.delayMax = delayMax ?? min(min(max(.zero, firstDelay), longest) * 300, longest)
  }

  /// What is wrong with it, as a predicate of its type of actor.
  var problem: String? {
    let flaw: String? =
      if attemptsMax ?? 1 < 1 {
        "a positive `attemptsMax`"
      } else if !Self.delays.contains(firstDelay) || !Self.delays.contains(delayMax) {
        "delays from a millisecond to a year"
      } else if delayMax < firstDelay {
        "a `delayMax` of at least `firstDelay`"
      } else if !(factor >= 1) {
        "a `factor` of at least 1"
      } else {
        nil
      }
    return flaw.map { "needs \($0) in its `retryPolicy`" }
  }

  func delay(afterFailures count: Int) -> Duration {
    let multipleMax = delayMax / firstDelay
    var (multiple, power, rest) = (1.0, factor, max(0, count - 1))
    while rest > 0 {
      if rest % 2 == 1 { multiple *= power }
      power *= power
      rest /= 2
    }
    return multiple < multipleMax ? firstDelay * multiple : delayMax
  }
}

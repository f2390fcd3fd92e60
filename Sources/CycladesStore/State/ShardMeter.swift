internal import CycladesStateMachine

/// Samples the load of one replica, for automatic splits and merges. It is not replicated.
package final class ShardMeter {
  /// Set by the owner: whether the shard has had little load for long enough to be merged.
  package var isCold = false
  /// Whether a script has used a key outside the slots of its declared ones, which a split could take away.
  package var hasSeenUndeclaredKeys = false
  private var count = 0
  private var time = Duration.zero
  /// The latest sampled commands.
  private(set) var samples: [[UInt8]] = []
  private var sampledAt = ContinuousClock.now

  private static let sampleInterval = 61
  private static let samplesMax = 256
  private static let sampleBytesMax = 4096

  package init() {}

  /// The commands since the last call, and an estimate of the time that they took.
  package func take() -> (count: Int, time: Duration) {
    defer { (count, time) = (0, .zero) }
    return (count, time * Self.sampleInterval)
  }

  /// Counts a command, and returns whether it is sampled and needs a call of `end`.
  @inline(__always)
  func begin(_ command: RawSpan) -> Bool {
    count &+= 1
    guard count % Self.sampleInterval == 0 else { return false }
    sample(command)
    return true
  }

  // Out of line, because the size of an instant is known only at run time.
  @inline(never)
  func end() { time += .now - sampledAt }

  @inline(never)
  private func sample(_ command: RawSpan) {
    if samples.count == Self.samplesMax { samples.removeFirst(Self.samplesMax / 2) }
    if command.byteCount <= Self.sampleBytesMax { samples.append(command.array) }
    sampledAt = .now
  }
}

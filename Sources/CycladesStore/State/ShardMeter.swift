internal import CycladesReplication

/// Samples the load of one replica, for automatic splits and merges. It is not replicated.
package final class ShardMeter {
  /// Set by the owner: whether the shard has had little load for long enough to be merged.
  package var isCold = false
  /// Whether a script has used a key outside the slots of its declared ones, which a split could take away.
  package var hasSeenUndeclaredKeys = false
  private var count = 0
  private var time = Duration.zero
  /// The latest sampled commands.
  fileprivate var samples: [[UInt8]] = []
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

extension StoreShard {
  /// Set while shards are split and merged automatically.
  package var meter: ShardMeter? {
    get { shard.meter }
    set { shard.meter = newValue }
  }

  /// The slot that halves the shard's bytes, by a sample; `nil` if one side would get too little.
  package func medianOfBytes() -> Int? {
    var keys: [[UInt8]] = []
    _ = shard.table.scan(from: 0, count: 4096) { key, _ in keys.append(key.array) }
    return median(of: keys) { Int(shard.table.usedBytes(of: $0.rawSpan)) }
  }

  /// The slot that halves the shard's commands; `nil` if one key or tag gets most of them.
  package func medianOfLoad() -> Int? {
    let list = ArgumentList()
    let commands = (meter?.samples ?? []).compactMap {
      TransactionProgram($0, list)?.commands.first
    }
    return median(of: commands.compactMap { UnpackedCommand($0, list)?.keys.first }) { _ in 1 }
  }

  private func median(of keys: [[UInt8]], weight: ([UInt8]) -> Int) -> Int? {
    var weights: [Int: Int] = [:]
    for key in keys where shard.ownership.serves(slot(of: key.rawSpan)) {
      weights[Int(slot(of: key.rawSpan).rawValue), default: 0] += weight(key)
    }
    let total = weights.values.reduce(0, +)
    var (below, best) = (0, (slot: 0, smallerSide: 0))
    for slot in weights.keys.sorted() {
      if min(below, total - below) > best.smallerSide { best = (slot, min(below, total - below)) }
      below += weights[slot]!
    }
    return 10 * best.smallerSide > total ? best.slot : nil
  }
}

import CycladesPaxos

/// Counts random draws, because many commands may draw from the same state within one log slot and
/// one millisecond.
struct DrawCount {
  /// The draws of reads, which only this replica executes.
  private var reads: UInt64 = 0
  /// The draws in the last log slot that had any. Counting per slot keeps a replica that was
  /// restored from a snapshot in step.
  private var logged: UInt64 = 0
  private var slot: UInt64 = 0

  mutating func next(_ call: borrowing Invocation) -> UInt64 {
    guard call.isLogged else {
      defer { reads &+= 1 }
      return reads
    }
    if slot != call.slot { (slot, logged) = (call.slot, 0) }
    defer { logged += 1 }
    return logged
  }
}

extension Shard {
  /// A random generator for a command. For a logged command it is the same on all replicas: its
  /// seed depends on the log position, the log time and the state.
  mutating func makeRandom(for call: borrowing Invocation) -> DeterministicRandom {
    if let seed = scope.seed { return DeterministicRandom(seed: seed) }
    return DeterministicRandom(
      seed: table.digest ^ call.slot &* 0x9e37_79b9_7f4a_7c15 ^ UInt64(bitPattern: call.time) << 20
        ^ draws.next(call) &* 0xbf58_476d_1ce4_e5b9)
  }
}

/// Draws from a seeded generator. The results affect the replicated state, so they must never change.
struct DeterministicRandom {
  private var generator: SplitMix

  init(seed: UInt64) { generator = SplitMix(seed: seed) }

  /// A number below `bound`.
  mutating func below(_ bound: Int) -> Int {
    Int(generator.next().multipliedFullWidth(by: UInt64(bound)).high)
  }

  /// Any 64 bits.
  mutating func bits() -> UInt64 { generator.next() }

  /// `count` different numbers below `bound`, in random order.
  ///
  /// - Complexity: O(*count*).
  mutating func different(_ count: Int, below bound: Int) -> [Int] {
    // A partial Fisher-Yates shuffle that stores only the moved positions.
    var moved: [Int: Int] = [:]
    var numbers: [Int] = []
    numbers.reserveCapacity(count)
    for i in 0..<min(count, bound) {
      let j = i + below(bound - i)
      numbers.append(moved[j] ?? j)
      moved[j] = moved[i] ?? i
    }
    return numbers
  }
}

/// The SplitMix64 generator: small, seedable, and identical on every platform.
///
/// It is the only source of randomness in the protocol and its simulator, so a seed determines a
/// whole run. The store's replicated state depends on the sequence too, so it never changes.
@usableFromInline package struct SplitMix: RandomNumberGenerator, Sendable {
  private var state: UInt64

  /// Makes a generator from a seed.
  @usableFromInline package init(seed: UInt64) { state = seed }

  /// The next 64 random bits.
  @usableFromInline package mutating func next() -> UInt64 {
    state &+= 0x9E37_79B9_7F4A_7C15
    var z = state
    z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
    z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
    return z ^ (z >> 31)
  }
}

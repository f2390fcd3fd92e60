/// The SHA-256 hash of a password, which is all that a node keeps of it.
struct PasswordHash: Equatable {
  /// 64 hexadecimal digits in lower case, as ACL rules have them.
  let digits: String

  init(of password: [UInt8]) {
    digits = SHA256.hash(password).map { String(UInt64($0) + 1 << 32, radix: 16).dropFirst() }
      .joined()
  }

  /// `nil` unless these are the digits of a hash.
  init?(digits: some Collection<UInt8>) {
    guard digits.count == 64, digits.allSatisfy("0123456789abcdef".utf8.contains) else {
      return nil
    }
    self.digits = String(decoding: digits, as: UTF8.self)
  }

  /// Compares in constant time.
  func matches(_ other: PasswordHash) -> Bool {
    zip(digits.utf8, other.digits.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }
}

/// SHA-256 of FIPS 180-4. OpenSSL has it too, but is an optional dependency.
private enum SHA256 {
  private static let primes = Array(
    (2...311).filter { number in !(2..<number).contains { number % $0 == 0 } })
  private static let initial = primes.prefix(8).map { fraction(ofRoot: 2, of: $0) }
  private static let constants = primes.map { fraction(ofRoot: 3, of: $0) }

  /// The first 32 bits of the fractional part of a square or cube root.
  private static func fraction(ofRoot degree: Int, of number: Int) -> UInt32 {
    let scaled = UInt128(number) << (32 * degree)
    var root: UInt128 = 0
    for bit in (0..<36).reversed() {
      let trial = root | 1 << bit
      if repeatElement(trial, count: degree).reduce(1, *) <= scaled { root = trial }
    }
    return UInt32(truncatingIfNeeded: root)
  }

  static func hash(_ message: [UInt8]) -> [UInt32] {
    var padded = message + [0x80]
    while padded.count % 64 != 56 { padded.append(0) }
    for shift in stride(from: 56, through: 0, by: -8) {
      padded.append(UInt8(truncatingIfNeeded: (message.count * 8) >> shift))
    }
    var state = initial
    for start in stride(from: 0, to: padded.count, by: 64) {
      compress(padded[start..<start + 64], into: &state)
    }
    return state
  }

  private static func compress(_ block: ArraySlice<UInt8>, into state: inout [UInt32]) {
    func rotations(_ word: UInt32, _ first: UInt32, _ second: UInt32) -> UInt32 {
      rotated(word, first) ^ rotated(word, second)
    }
    var schedule = stride(from: block.startIndex, to: block.endIndex, by: 4).map { start in
      block[start..<start + 4].reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
    }
    for index in 16..<64 {
      let (early, late) = (schedule[index - 15], schedule[index - 2])
      let low = rotations(early, 7, 18) ^ (early >> 3)
      let high = rotations(late, 17, 19) ^ (late >> 10)
      schedule.append(schedule[index - 16] &+ low &+ schedule[index - 7] &+ high)
    }
    var (a, b, c, d) = (state[0], state[1], state[2], state[3])
    var (e, f, g, h) = (state[4], state[5], state[6], state[7])
    for (constant, word) in zip(constants, schedule) {
      let choice = (e & f) ^ (~e & g)
      let majority = (a & b) ^ (c & (a ^ b))
      let first = h &+ (rotations(e, 6, 11) ^ rotated(e, 25)) &+ choice &+ constant &+ word
      let second = (rotations(a, 2, 13) ^ rotated(a, 22)) &+ majority
      (h, g, f, e) = (g, f, e, d &+ first)
      (d, c, b, a) = (c, b, a, first &+ second)
    }
    for (index, word) in [a, b, c, d, e, f, g, h].enumerated() { state[index] &+= word }
  }

  private static func rotated(_ word: UInt32, _ count: UInt32) -> UInt32 {
    word >> count | word << (32 - count)
  }
}

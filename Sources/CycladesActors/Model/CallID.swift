import CycladesState

/// Identifies a call to a shard across its retries.
struct CallID: Hashable, Sendable {
  /// Random, for each start of a calling reactor.
  let session: UInt64
  /// Reused when its call has ended, so a shard keeps one result for each concurrent call.
  let slot: UInt32
  /// Rises with each call of the session, from 1.
  let sequence: UInt64

  /// Longer than any caller retries; see `CallKeys.isTooOld`.
  static let lifetimeMilliseconds: UInt64 = 3_600_000

  /// Logs store this as the name and the sequence of an `IdempotencyKey`. The name is `s`,
  /// and then the session and the slot in digits of seven bits.
  func append(to output: inout Reply) {
    let digits = Self.spread(session >> 49 | UInt64(slot) << 21)
    let low = UInt64(UInt8(ascii: "s")) | Self.spread(session) << 8
    output.append(littleEndian: UInt8(15))
    output.append(littleEndian: UInt16(0))
    output.append(littleEndian: UInt128(low) << 8 | UInt128(digits) << 72)
    output.append(littleEndian: sequence)
  }

  /// Seven digits, one in each byte.
  private static func spread(_ bits: UInt64) -> UInt64 {
    (0..<7).reduce(0) { (sum, digit: UInt64) in sum | (bits >> (7 * digit) & 0x7F) << (8 * digit) }
  }

  private static func gather(_ bytes: UInt64) -> UInt64 {
    (0..<7).reduce(0) { (sum, digit: UInt64) in sum | (bytes >> (8 * digit) & 0x7F) << (7 * digit) }
  }

  var idempotencyKey: IdempotencyKey {
    .ofCall(name: String(decoding: Reply.bytes(append)[4..<19], as: UTF8.self), sequence: sequence)
  }
}

extension CallID {
  init(from input: inout ByteReader) throws {
    let name = try input.fieldSpan()
    guard name.byteCount == 15, let low = name.littleEndianInteger(at: 0, as: UInt64.self),
      let high = name.littleEndianInteger(at: 7, as: UInt64.self)
    else { throw ReplicationError(.incompatibleVersion, "the ID of a call is malformed") }
    let rest = Self.gather(high >> 8)
    session = Self.gather(low >> 8) | rest << 49
    slot = UInt32(rest >> 21)
    sequence = try input.number()
  }
}

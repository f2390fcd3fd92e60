import CycladesReplication
import CycladesStore
import CycladesTransport

/// How many replies were errors, in all and by their first word, such as ERR or WRONGTYPE. Those within another
/// reply, as that to EXEC, are not looked for.
struct ErrorCounts: Sendable {
  private(set) var total: UInt64 = 0
  private(set) var byCode: [String: UInt64] = [:]

  /// Scripts make up words of their own: beyond so many, new ones only count for the total.
  private static let codesMax = 128
  /// The first word ends within so many bytes, or there is none.
  private static let codeBytesMax = 32

  mutating func note(_ error: RawSpan) {
    total += 1
    let start = (1..<min(error.byteCount, Self.codeBytesMax)).map { error.byte(at: $0) }
    let end = start.firstIndex(of: UInt8(ascii: " ")) ?? 0
    add(1, of: end > 0 ? String(decoding: start[..<end], as: UTF8.self) : "ERR")
  }

  private mutating func add(_ count: UInt64, of code: String) {
    if byCode[code] != nil || byCode.count < Self.codesMax { byCode[code, default: 0] += count }
  }

  /// Adds what another reactor has seen.
  mutating func add(_ other: ErrorCounts) {
    total += other.total
    for (code, count) in other.byCode { add(count, of: code) }
  }
}

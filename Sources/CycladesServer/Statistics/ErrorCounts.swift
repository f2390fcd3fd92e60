import CycladesReplication
import CycladesStore
import CycladesTransport

/// Counts error replies, in total and by code, such as ERR or WRONGTYPE. Errors nested in another
/// reply, such as EXEC's, are not counted.
struct ErrorCounts: Sendable {
  private(set) var total: UInt64 = 0
  private(set) var byCode: [[UInt8]: UInt64] = [:]

  /// Scripts can invent codes. Beyond this many, new ones count only towards the total.
  private static let codesMax = 128
  /// A longer first word counts as ERR.
  private static let codeBytesMax = 32

  mutating func note(_ error: RawSpan) {
    total += 1
    let start = (1..<min(error.byteCount, Self.codeBytesMax)).map { error.byte(at: $0) }
    let end = start.firstIndex(of: UInt8(ascii: " ")) ?? 0
    add(1, of: end > 0 ? Array(start[..<end]) : Array("ERR".utf8))
  }

  private mutating func add(_ count: UInt64, of code: [UInt8]) {
    if byCode[code] != nil || byCode.count < Self.codesMax { byCode[code, default: 0] += count }
  }

  /// Adds the counts of another reactor.
  mutating func add(_ other: ErrorCounts) {
    total += other.total
    for (code, count) in other.byCode { add(count, of: code) }
  }
}

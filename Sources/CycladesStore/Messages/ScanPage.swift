internal import CycladesStateMachine

/// A reply to SCAN, taken apart so that it can continue in the next shard.
struct ScanPage {
  var cursor: UInt64 = 0
  var count = 0
  private var keys: [UInt8] = []

  init() {}

  /// `nil` for an error.
  init?(_ reply: [UInt8]) {
    let lines = reply.split(
      separator: UInt8(ascii: "\n"), maxSplits: 4, omittingEmptySubsequences: false)
    guard lines.count == 5,
      let cursor = UInt64(String(decoding: lines[2].dropLast(), as: UTF8.self)),
      let count = Int(String(decoding: lines[3].dropFirst().dropLast(), as: UTF8.self))
    else { return nil }
    (self.cursor, self.count, keys) = (cursor, count, Array(lines[4]))
  }

  /// Whether it has reached the end of a shard.
  var endsShard: Bool { ScanCursor(rawValue: cursor).position == 0 }

  /// Whether the page goes on in another shard, to have so many keys.
  func continues(toCount wanted: Int) -> Bool { cursor != 0 && endsShard && count < wanted }

  mutating func append(_ next: ScanPage) {
    cursor = next.cursor
    count += next.count
    keys += next.keys
  }

  var reply: [UInt8] {
    var reply = Reply()
    reply.appendArray(2)
    reply.appendBulk(String(cursor))
    reply.appendArray(count)
    reply.append(contentsOf: keys)
    return reply.bytes
  }
}

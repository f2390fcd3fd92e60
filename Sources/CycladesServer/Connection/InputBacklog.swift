import CycladesReplication
import DequeModule

/// The requests of a client that writes a long pipeline before it reads a reply. They take less memory
/// than their replies would, so they are received now and executed as the client reads.
struct InputBacklog {
  private var chunks: Deque<[UInt8]> = []
  private var offset = 0
  private(set) var byteCount = 0
  /// Whether input was dropped at the limit.
  var hasOverflowed = false

  mutating func append(_ bytes: RawSpan) {
    chunks.append([UInt8](copying: bytes))
    byteCount += bytes.byteCount
  }

  /// At least so many of the first bytes, in one piece; `nil` if there are fewer.
  mutating func first(atLeast count: Int) -> (bytes: [UInt8], offset: Int)? {
    guard byteCount >= max(count, 1) else { return nil }
    while chunks[0].count - offset < count {
      chunks[0].removeFirst(exchange(&offset, with: 0))
      let next = chunks.remove(at: 1)
      chunks[0] += next
    }
    return (chunks[0], offset)
  }

  mutating func removeFirst(_ count: Int) {
    offset += count
    byteCount -= count
    guard offset == chunks.first?.count else { return }
    chunks.removeFirst()
    offset = 0
  }
}

/// The replies that a session's origin has not acknowledged, in the order of their requests.
///
/// The arrays of evicted replies are reused, so a steady load allocates none.
struct CachedReplies: RandomAccessCollection {
  struct Element {
    var sequence: UInt64
    var bytes: [UInt8]
  }

  /// Those from `endIndex` on are spare.
  private var elements: [Element] = []
  private(set) var endIndex = 0

  /// Larger replies share the array that they were made in, and it is not reused.
  private static let copiedBytesMax = 4096
  private static let sparesMax = 4

  var startIndex: Int { 0 }

  subscript(index: Int) -> Element { elements[index] }

  mutating func append(_ bytes: [UInt8], sequence: UInt64) {
    if endIndex == elements.count { elements.append(Element(sequence: 0, bytes: [])) }
    elements[endIndex].sequence = sequence
    if bytes.count > Self.copiedBytesMax {
      elements[endIndex].bytes = bytes
    } else {
      elements[endIndex].bytes.removeAll(keepingCapacity: true)
      elements[endIndex].bytes.append(copying: bytes.rawSpan)
    }
    endIndex += 1
  }

  /// Evicts the replies below a sequence number, and returns their size.
  mutating func remove(below floor: UInt64) -> Int {
    var (kept, byteCount) = (0, 0)
    for index in 0..<endIndex {
      if elements[index].sequence >= floor {
        elements.swapAt(kept, index)
        kept += 1
      } else {
        byteCount += elements[index].bytes.count
        if elements[index].bytes.count > Self.copiedBytesMax { elements[index].bytes = [] }
      }
    }
    endIndex = kept
    while elements.count > kept + Self.sparesMax { elements.removeLast() }
    return byteCount
  }

  /// Empties every reply, and returns their former size.
  mutating func dropBytes() -> Int {
    indices.reduce(0) { $0 + exchange(&elements[$1].bytes, with: []).count }
  }
}

import CycladesPaxos

/// A byte range of a segment that holds entries of one group.
struct LogPiece {
  var descriptor: Int32
  /// The start of the range in the segment.
  var offset: Int
  /// Where each frame lies in the piece, by slot.
  var frames: [Range<Int>]

  var byteCount: Int { frames.reduce(0) { max($0, $1.upperBound) } }
}

extension Log {
  /// The most bytes sent to a peer at a time, unless a single entry is larger.
  private static let sentBytesMax = 256 << 10
  /// The most bytes read for that: a log of small writes is mostly padding and parity.
  private static let readBytesMax = 1 << 20

  /// The longest run of a group's durable entries, starting at `from`, that one read can fetch;
  /// `nil` if the log lacks the first.
  func piece(group: Int, from: Slot, through: Slot) -> LogPiece? {
    guard from <= through, let first = index[group][from] else { return nil }
    guard let segment = segments.first(where: { $0.number == UInt64(first.segment) }) else {
      preconditionFailure("the index names segment \(first.segment), which is not there")
    }
    var piece = LogPiece(descriptor: segment.descriptor, offset: Int(first.offset), frames: [])
    var slot = from
    var sentBytes = 0
    while slot <= through, let location = index[group][slot], location.segment == first.segment,
      location.offset >= first.offset
    {
      let start = Int(location.offset - first.offset)
      let end = start + Int(location.byteCount)
      sentBytes += Int(location.byteCount)
      if slot > from, end > Log.readBytesMax || sentBytes > Log.sentBytesMax { break }
      piece.frames.append(start..<end)
      slot += 1
    }
    return piece
  }
}

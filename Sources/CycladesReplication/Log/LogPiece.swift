import CycladesPaxos

/// Entries of one group, in a piece of a segment.
struct LogPiece {
  var descriptor: Int32
  /// In the segment.
  var offset: Int
  /// Where each frame lies in the piece, by slot.
  var frames: [Range<Int>]

  var byteCount: Int { frames.reduce(0) { max($0, $1.upperBound) } }
}

extension Log {
  /// Sent to a peer at a time; more only for one large entry.
  private static let sentBytesMax = 256 << 10
  /// Read for that at most: a log of small writes is mostly padding and parity.
  private static let readBytesMax = 1 << 20

  /// The durable entries of a group from a slot on that lie in one piece of a segment: as many as
  /// follow each other there, and at least the first, when it is there.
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

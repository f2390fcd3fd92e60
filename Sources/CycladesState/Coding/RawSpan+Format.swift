// Navigation in bytes that are known to be well-formed.
extension RawSpan {
  @inline(__always) func varint(at offset: inout Int) -> Int {
    var (value, shift) = (0, 0)
    while let byte = byte(at: offset) {
      value |= Int(byte & 0x7F) &<< shift
      shift &+= 7
      offset &+= 1
      if byte < 0x80 { break }
    }
    return value
  }

  @inline(__always) func tag(at offset: Int) -> Format.Tag {
    Format.Tag(rawValue: byte(at: offset)!)!
  }

  /// Skips a count and that many bytes.
  @inline(__always) func skipCounted(at offset: inout Int) {
    let count = varint(at: &offset)
    offset += count
  }

  @inline(__always) package func skipValue(at offset: inout Int) {
    let tag = tag(at: offset)
    offset += 1
    switch tag {
    case .null, .false, .true: break
    case .unsigned, .negative: _ = varint(at: &offset)
    case .wideUnsigned, .wideNegative: for _ in 0..<2 { _ = varint(at: &offset) }
    case .double: offset += 8
    case .string, .bytes: skipCounted(at: &offset)
    case .list, .record: offset = endOfChildren(from: offset, areNamed: tag == .record)
    }
  }

  @inline(never) private func endOfChildren(from start: Int, areNamed: Bool) -> Int {
    var offset = start
    for _ in 0..<varint(at: &offset) {
      if areNamed { skipCounted(at: &offset) }
      skipValue(at: &offset)
    }
    return offset
  }
}

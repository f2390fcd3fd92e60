/// Walks over a sequence of `{ u32 size, bytes }`: the commands of a request, the replies to one.
@usableFromInline package struct SizedItems {
  /// Calls `body` with each item; false when the bytes end in the middle of one.
  @inlinable package static func forEach(_ bytes: RawSpan, _ body: (RawSpan) -> Void) -> Bool {
    var offset = 0
    while offset < bytes.byteCount {
      guard let end = end(of: bytes, at: offset) else { return false }
      body(bytes.extracting((offset + 4)..<end))
      offset = end
    }
    return true
  }

  /// The number of items; `nil` when the bytes are not a sequence of them.
  package static func count(_ bytes: RawSpan) -> Int? {
    var offset = 0
    var count = 0
    while offset < bytes.byteCount {
      guard let end = end(of: bytes, at: offset) else { return nil }
      offset = end
      count += 1
    }
    return count
  }

  /// The offset of an item; all earlier items must be present.
  package static func offset(of index: Int, in bytes: RawSpan) -> Int {
    (0..<index).reduce(0) { offset, _ in end(of: bytes, at: offset)! }
  }

  @inlinable static func end(of bytes: RawSpan, at offset: Int) -> Int? {
    guard bytes.byteCount - offset >= 4 else { return nil }
    let size = Int(bytes.littleEndianInteger(at: offset, as: UInt32.self)!)
    guard size <= bytes.byteCount - offset - 4 else { return nil }
    return offset + 4 + size
  }
}

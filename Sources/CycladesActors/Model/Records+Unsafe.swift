import CycladesState

// Reading and building records in place. A field is a 32-bit size and that many bytes.

extension ByteReader {
  /// Some fields, with their sizes.
  @_lifetime(self: copy self) @_lifetime(copy self)
  mutating func fields(_ count: Int) throws -> RawSpan {
    var end = self
    for _ in 0..<count { _ = try end.fieldSpan() }
    return readSpan(byteCount: end.offset - offset)!
  }
}

extension SmallBytes {
  /// Shares the array of long bytes.
  subscript(range: Range<Int>) -> SmallBytes {
    guard case .shared(let all, let own) = self else {
      return withBytes { SmallBytes(copying: $0.extracting(range)) }
    }
    return .shared(all, own.lowerBound + range.lowerBound..<own.lowerBound + range.upperBound)
  }

  mutating func append(field: SmallBytes) {
    let (start, size) = (count, UInt32(field.count).littleEndian)
    let end = start + 4 + field.count
    if case .short(var words, _) = self, end <= MemoryLayout.size(ofValue: words) {
      unsafe withUnsafeMutableBytes(of: &words) { target in
        unsafe target.storeBytes(of: size, toByteOffset: start, as: UInt32.self)
        let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: target[(start + 4)...])
        field.withBytes { unsafe $0.withUnsafeBytes { unsafe rest.copyMemory(from: $0) } }
      }
      self = .short(words, byteCount: UInt8(end))
      return
    }
    var all: [UInt8] = []
    if case .shared(let own, let range) = self, range == own.indices {
      all = own
    } else {
      all.reserveCapacity(Swift.max(end, 96))
      withBytes { all.append(copying: $0) }
    }
    self = .empty
    unsafe withUnsafeBytes(of: size) { unsafe all.append(contentsOf: $0) }
    field.withBytes { all.append(copying: $0) }
    self = .shared(all, 0..<end)
  }
}

extension Reply {
  /// Empties a buffer that is reused, and frees it if it has grown beyond `keptBytesMax`.
  mutating func clear(keptBytesMax: Int) {
    if byteCount > keptBytesMax { self = Reply() } else { removeAll() }
  }
}

extension String {
  init(copying bytes: RawSpan) {
    self = unsafe bytes.withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
  }
}

internal import CCycladesRESP
internal import CycladesStateMachine

extension [UInt8] {
  init(capacity: Int) {
    self = []
    reserveCapacity(capacity)
  }

  /// Appends an integer in big-endian order, so that byte order is numeric order.
  mutating func append(bigEndian value: UInt64, byteCount: Int = 8) {
    unsafe Swift.withUnsafeBytes(of: value.bigEndian) {
      unsafe append(contentsOf: UnsafeRawBufferPointer(rebasing: $0[(8 - byteCount)...]))
    }
  }

  mutating func append(_ id: StreamID) {
    unsafe Swift.withUnsafeBytes(of: (id.milliseconds.bigEndian, id.sequence.bigEndian)) {
      unsafe append(contentsOf: $0)
    }
  }

  mutating func append(bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { unsafe append(contentsOf: $0) }
  }
}

extension CollectionEdit {
  /// Sets the part whose key is a one-byte section and an ID, without allocating that key.
  func put(_ section: [UInt8], _ id: StreamID, _ value: [UInt8]) {
    let words = (UInt64(section[0]).bigEndian, id.milliseconds.bigEndian, id.sequence.bigEndian)
    unsafe withUnsafeBytes(of: words) { key in
      unsafe value.withUnsafeBytes { _ = unsafe put(key.bytes.extracting(last: 17), $0.bytes) }
    }
  }
}

extension Reply {
  /// Appends a stream ID as a bulk string.
  mutating func append(_ id: StreamID) {
    guard let time = Int64(exactly: id.milliseconds), let sequence = Int64(exactly: id.sequence)
    else { return appendBulk(id.string) }
    unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 48) { text in
      var count = unsafe cyc_integer_format(time, text.baseAddress)
      unsafe text[count] = UInt8(ascii: "-")
      count += unsafe 1 + cyc_integer_format(sequence, text.baseAddress! + count + 1)
      unsafe appendBulk(RawSpan(_unsafeStart: text.baseAddress!, byteCount: count))
    }
  }
}

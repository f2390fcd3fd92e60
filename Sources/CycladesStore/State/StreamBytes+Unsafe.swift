internal import CCycladesRESP
internal import CCycladesTable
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

extension StreamID {
  var bigEndian: (UInt64, UInt64) { (milliseconds.bigEndian, sequence.bigEndian) }
}

extension StreamFields {
  /// Calls `body` with the encoding of a command's arguments from `first` on.
  static func withEncoding(
    of call: borrowing Invocation, from first: Int, _ body: (RawSpan) -> Void
  ) {
    unsafe withUnsafeTemporaryAllocation(
      byteCount: call.arguments.bytes.byteCount + 4 * call.count, alignment: 4
    ) { buffer in
      unsafe buffer.storeBytes(of: UInt32(call.count - first).bigEndian, as: UInt32.self)
      var end = 4
      for index in first..<call.count {
        unsafe call[index].withUnsafeBytes { text in
          unsafe buffer.storeBytes(
            of: UInt32(text.count).bigEndian, toByteOffset: end, as: UInt32.self)
          unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[(end + 4)...]).copyMemory(
            from: text)
          end += 4 + text.count
        }
      }
      unsafe body(RawSpan(_unsafeStart: buffer.baseAddress!, byteCount: end))
    }
  }
}

extension CollectionEdit {
  /// Sets the part whose key is a one-byte section and an ID, without allocating that key.
  func put(_ section: UInt8, _ id: StreamID, _ value: RawSpan) {
    let words = (UInt64(section).bigEndian, id.milliseconds.bigEndian, id.sequence.bigEndian)
    unsafe withUnsafeBytes(of: words) { key in
      _ = unsafe put(key.bytes.extracting(last: 17), value)
    }
  }

  func put(_ state: StreamState) {
    let words = (state.last.bigEndian, state.deleted.bigEndian, state.added.bigEndian)
    let key = StreamKey.whole
    unsafe withUnsafeBytes(of: words) { _ = unsafe put(key.rawSpan, $0.bytes) }
  }

  /// Stores the last node after an entry was added to it, or a new one.
  func put(last node: StreamNode) {
    let size = StreamNode.storedBytes
    unsafe withUnsafeBytes(of: node.words) {
      guard node.first != node.last else {
        return unsafe put(StreamKey.nodeSection, node.first, $0.bytes.extracting(first: size))
      }
      unsafe cyc_tree_overwrite_last(
        trees, $0.baseAddress!.assumingMemoryBound(to: UInt8.self), UInt32(size), 17,
        cyc_table_garbage(table))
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

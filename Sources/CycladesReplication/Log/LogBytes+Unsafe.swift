import CCycladesWire
import CycladesPaxos
import CycladesTransport
import Glibc

extension LogEncoding {
  /// Appends an encoded prefix to a buffer.
  static func append(_ prefix: cyc_log_prefix, to buffer: inout Buffer) {
    unsafe buffer.appendUnsafe(atMost: Int(CYC_LOG_PREFIX_SIZE)) { target in
      unsafe withUnsafePointer(to: prefix) { unsafe cyc_log_prefix_encode(target, $0) }
      return Int(CYC_LOG_PREFIX_SIZE)
    }
  }

  /// The end marker of the write that `prefix` belongs to.
  static func end(of prefix: cyc_log_prefix, at offset: UInt32) -> cyc_log_prefix {
    var end = prefix
    end.size = UInt32(CYC_LOG_PREFIX_SIZE)
    end.kind = UInt16(CYC_LOG_END)
    end.first = 0
    end.offset = offset
    end.group = 0
    end.node = 0
    end.round = 0
    return end
  }

  /// The locator of a frame at a position of its write.
  static func locator(of frame: ByteSlice, at position: Int) -> UInt64 {
    unsafe cyc_log_locator(frame.unsafeStart, frame.byteCount, position)
  }

  /// Appends the parity of a write of `length` bytes: those of the buffer and of the references.
  static func appendParity(to buffer: inout Buffer, _ references: [Reference], length: Int) {
    let end = buffer.byteCount
    buffer.appendZeros(cyc_log_parity_size(length))
    unsafe buffer.withUnsafeMutableBytes { bytes in
      let start = bytes.baseAddress!
      var position = 0
      func add(_ part: UnsafeRawPointer, _ byteCount: Int) {
        unsafe cyc_log_parity_add(start + end, length, position, part, byteCount)
        position += byteCount
      }
      var from = 0
      for reference in references {
        unsafe add(start + from, reference.cut - from)
        unsafe add(reference.frame.unsafeStart, reference.frame.byteCount)
        from = reference.cut
      }
      unsafe add(start + from, end - from)
      precondition(position == length, "the parts are the whole write")
    }
  }
}

extension LogSegment {
  /// Appends the entry frame at a location to a buffer with room for it.
  func read(_ location: LogLocation, into buffer: inout Buffer) throws(ReplicationError) {
    var failed: Int32 = 0
    let count = Int(location.byteCount)
    var got = 0
    // The caller verifies the frame.
    var lostPagesLeft = Int.max
    unsafe buffer.appendUnsafe(atMost: count) { target in
      unsafe got = Files.readFully(
        descriptor, UnsafeMutableRawBufferPointer(start: target, count: count),
        at: Int(location.offset), lostPagesLeft: &lostPagesLeft, failed: &failed)
      return got
    }
    if got != count { throw Files.failure("read", path, failed == 0 ? EIO : failed) }
  }
}

extension Buffer {
  /// Appends zeros: padding, or room for a header.
  mutating func appendZeros(_ count: Int) {
    unsafe appendUnsafe(atMost: count) { target in
      unsafe memset(target, 0, count)
      return count
    }
  }
}

import CycladesPaxos
package import CycladesTransport

/// A large command that stays in its receive buffer (zero-copy).
///
/// Its request is built around it when it is sent. By then the endpoint has returned and the
/// connection has consumed the input:
///
/// ```
/// block   [ consumed | headers, head | body | tail | consumed ]
/// ```
///
/// So a large value goes from the socket to the log and the peers without a copy. If the block is
/// still shared, for instance because more input has arrived, the command is copied once.
package struct KeptCommand {
  /// The smallest command that is kept. Copying a smaller one into the batch costs less than a log
  /// entry of its own.
  package static let byteCountMin = 32 << 10

  private let head: [UInt8]
  private let body: Bytes
  private let tail: [UInt8]

  /// - Parameters:
  ///   - head: The few bytes of the command before the body.
  ///   - body: The result of `Reactor.keep`.
  ///   - tail: The few bytes of the command after the body.
  package init(head: [UInt8] = [], body: Bytes, tail: [UInt8] = []) {
    self.head = head
    self.body = body
    self.tail = tail
  }

  /// The size of the command.
  var byteCount: Int { head.count + body.byteCount + tail.count }

  /// Builds a request frame with this command as its only item, after `prefix` bytes for headers.
  func makeFrame(
    prefix: Int, pool: BufferPool
  ) throws(TransportError) -> (frame: ByteSlice, copiedBytes: Int) {
    let before = prefix + MemoryLayout<UInt32>.size + head.count
    if let frame = body.widened(before, tail.count).map(ByteSlice.init) {
      let start = unsafe frame.exclusiveStart
      unsafe (start + prefix).storeBytes(of: UInt32(byteCount).littleEndian, as: UInt32.self)
      unsafe copy(head, to: start + (before - head.count))
      unsafe copy(tail, to: start + (before + body.byteCount))
      return (frame, head.count + tail.count)
    }
    // The command was admitted and pending bytes are bounded, so it may exceed the memory budget.
    var buffer = try Buffer(minimumCapacity: before + body.byteCount + tail.count, owedBy: pool)
    buffer.appendZeros(prefix)
    buffer.append(littleEndian: UInt32(byteCount))
    buffer.append(head)
    buffer.append(body.span)
    buffer.append(tail)
    return (ByteSlice(buffer.freeze()), byteCount)
  }

  private func copy(_ bytes: [UInt8], to target: UnsafeMutableRawPointer) {
    unsafe bytes.withUnsafeBytes { bytes in
      guard let source = bytes.baseAddress else { return }
      unsafe target.copyMemory(from: source, byteCount: bytes.count)
    }
  }
}

import CycladesPaxos
import CycladesTransport

extension ByteSlice {
  /// Writes a frame's header, both checksums included, into the 128 bytes left free for it.
  func seal(_ header: inout WireHeader) {
    precondition(header.frameByteCount == byteCount)
    unsafe header.seal(exclusiveStart)
  }
}

extension Bytes {
  func seal(_ header: inout WireHeader) { ByteSlice(self).seal(&header) }
}

extension Reactor {
  /// Queues a frame of a header and a copied body, built in the send queue itself.
  func send(_ connection: ConnectionID, _ header: inout WireHeader, _ body: RawSpan) {
    precondition(header.bodyByteCount == body.byteCount)
    var sealed = header
    unsafe writeUnsafe(connection, atMost: header.frameByteCount) { target in
      unsafe body.withUnsafeBytes { bytes in
        guard let source = bytes.baseAddress else { return }
        unsafe (target + WireHeader.byteCount).copyMemory(from: source, byteCount: bytes.count)
      }
      unsafe sealed.seal(target)
      return sealed.frameByteCount
    }
    header = sealed
  }
}

import CycladesPaxos
import CycladesTransport

/// The body of a hello: `u16 size`, the sender's peer address as text, then its announcement.
enum HelloBody {
  static func encode(_ address: SocketAddress, _ announcement: [UInt8]) -> [UInt8] {
    var body = Reply()
    body.append(sized: "\(address)")
    body.append(contentsOf: announcement)
    return body.bytes
  }

  /// Decodes the body of a frame whose header is verified.
  static func decode(_ frame: Bytes) -> (address: SocketAddress, announcement: [UInt8])? {
    var input = ByteReader(frame.span, at: WireHeader.byteCount)
    guard let text = input.readSizedString(),
      let announcement = input.read(byteCount: input.remainingCount), announcement.count <= 1024,
      let address = try? SocketAddress(parsing: text)
    else { return nil }
    return (address, announcement)
  }
}

extension Reply {
  /// Appends `u16 size` and a string's UTF-8, cut to what that size can count.
  mutating func append(sized string: String) {
    let bytes = string.utf8.prefix(Int(UInt16.max))
    append(littleEndian: UInt16(bytes.count))
    append(contentsOf: bytes)
  }
}

extension ByteReader {
  /// Reads what `Reply.append(sized:)` wrote.
  @_lifetime(self: copy self)
  mutating func readSizedString() -> String? {
    guard let size = read(UInt16.self), let bytes = read(byteCount: Int(size)) else { return nil }
    return String(decoding: bytes, as: UTF8.self)
  }
}

package import CycladesStateMachine

/// A shard's reply to a command that it cannot run now, from cluster version 5: the command itself.
/// One of its keys is locked or has moved, or an earlier command of its connection was deferred.
///
/// ```
/// | 1 | u32 shard | packed command |
/// ```
package struct DeferredCommand {
  package let shard: UInt32
  package let packed: [UInt8]

  /// The command in a reply; `nil` when it is a real reply.
  package init?(_ reply: RawSpan) {
    var reader = ByteReader(reply)
    guard reader.read(UInt8.self) == 1, let shard = reader.read(UInt32.self) else { return nil }
    self.shard = shard
    packed = reply.extracting(reader.offset..<reply.byteCount).array
  }

  static func append(_ command: [UInt8], of shard: UInt32, to reply: inout Reply) {
    reply.append(1)
    reply.append(littleEndian: shard)
    reply.append(contentsOf: command)
  }
}

/// A prefix that names a command's connection, so that it cannot overtake a deferred one.
///
/// ```
/// | u16 code | u64 connection | packed command |
/// ```
package struct ConnectionTag {
  /// Unique in the cluster.
  package let connection: UInt64
  /// Whether the connection has no other command pending in the shard.
  let isFirst: Bool

  package static let byteCount = 10
  static let firstCode: UInt16 = 313
  static let nextCode: UInt16 = 314

  package init(connection: UInt64, isFirst: Bool) {
    self.connection = connection
    self.isFirst = isFirst
  }

  @inline(__always)
  init?(_ bytes: RawSpan) {
    let code = PackedCommand.code(of: bytes)
    guard code == Self.firstCode || code == Self.nextCode,
      let connection = bytes.littleEndianInteger(at: 2, as: UInt64.self)
    else { return nil }
    self.init(connection: connection, isFirst: code == Self.firstCode)
  }

  package var code: UInt16 { isFirst ? Self.firstCode : Self.nextCode }

  package func encode(into bytes: inout Reply) {
    bytes.append(littleEndian: code)
    bytes.append(littleEndian: connection)
  }

  /// A command without its tag, if it has one.
  @inline(__always)
  @_lifetime(copy bytes)
  static func removed(from bytes: RawSpan) -> RawSpan {
    bytes.extracting((Self(bytes) == nil ? 0 : byteCount)..<bytes.byteCount)
  }
}

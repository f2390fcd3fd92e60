internal import CycladesStateMachine

/// The client that sent a write, for `CLIENT TRACKING ... NOLOOP`. It has no effect on the
/// replicated state.
///
/// ```
///  argument 0 | u32 node | u64 client ID |
///  argument 1 | the packed command
/// ```
package struct CommandAuthor: Equatable, Sendable {
  package let node: UInt32
  package let client: UInt64

  package init(node: UInt32, client: UInt64) {
    self.node = node
    self.client = client
  }

  /// Decodes the first argument; `nil` if it is malformed.
  init?(_ bytes: RawSpan) {
    var reader = ByteReader(bytes)
    guard let node = reader.read(UInt32.self), let client = reader.read(UInt64.self),
      reader.isAtEnd
    else { return nil }
    self.init(node: node, client: client)
  }

  /// Wraps a packed write, so that its keyspace events name this author. Needs cluster version 3.
  package func packed(around command: [UInt8]) -> [UInt8] {
    var head = Reply()
    head.append(littleEndian: node)
    head.append(littleEndian: client)
    return PackedCommand.pack(code: PackedCommand.authorCode, [head.bytes, command], .v2)
  }
}

extension PackedCommand {
  static let authorCode: UInt16 = 311

  /// The code of a packed command, which is not validated.
  @inline(__always)
  static func code(of bytes: RawSpan) -> UInt16? {
    bytes.littleEndianInteger(at: 0, as: UInt16.self)
  }
}

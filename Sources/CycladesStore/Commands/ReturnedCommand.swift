internal import CycladesStateMachine

/// A shard's reply to a command whose keys it does not own: the command itself, to be rerouted.
///
/// ```
/// | 0 | u16 shard that answers | u16 slot of a key | u32 round | packed command |
/// ```
///
/// No RESP reply begins with a zero byte. The sender therefore need not keep a copy of the command.
/// A round of 0 is omitted; the highest bit of the slot says that a round follows.
package struct ReturnedCommand {
  /// The shard that returned the command.
  package let shard: Int
  /// The slot of its keys.
  package let slot: KeySlot
  /// The round of the shard's last migration, at the time of the reply.
  let round: UInt32
  /// The command, to be submitted as a write, or as a read when it avoids the log.
  package let packed: [UInt8]

  /// Whether the command does not go through the log; see ``Command/avoidsLog``.
  package var avoidsLog: Bool {
    guard let header = PackedCommand.decode(packed.rawSpan, into: ArgumentList()) else {
      return false
    }
    return header.code == PackedCommand.slotCode
      || Command.coded(header.code)?.avoidsLog ?? false
  }

  private static let hasRound: UInt16 = 1 << 15

  /// The command in a reply; `nil` when it is a real reply.
  package init?(_ reply: RawSpan) {
    var reader = ByteReader(reply)
    guard reader.read(UInt8.self) == 0, let shard = reader.read(UInt16.self),
      let marked = reader.read(UInt16.self),
      let round = marked & Self.hasRound == 0 ? 0 : reader.read(UInt32.self), !reader.isAtEnd
    else { return nil }
    self.shard = Int(shard)
    slot = KeySlot(clamping: Int(marked & ~Self.hasRound))
    self.round = round
    packed = reply.extracting(reader.offset..<reply.byteCount).array
  }

  static func append(
    _ command: RawSpan, slot: KeySlot, of shard: UInt32, round: UInt32, to reply: inout Reply
  ) {
    reply.append(0)
    reply.append(littleEndian: UInt16(truncatingIfNeeded: shard))
    reply.append(littleEndian: slot.rawValue | (round > 0 ? hasRound : 0))
    if round > 0 { reply.append(littleEndian: round) }
    reply.append(command)
  }
}

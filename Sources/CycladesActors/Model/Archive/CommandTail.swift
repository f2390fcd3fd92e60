import CycladesOperations
import CycladesState
import DequeModule

/// The latest commands of a replica, as `ArchivedCommands` has them. It is bounded, so an archiver that
/// falls behind finds a gap, and holds up no write.
///
/// Unchecked: copies of the shard share it, but only the replica's reactor uses it.
final class CommandTail: @unchecked Sendable {
  private struct Chunk {
    /// The position before its first command.
    let after: UInt64
    var time: UInt64
    var commands = Reply()
  }

  private var chunks = Deque<Chunk>()
  private var last: UInt64 = 0
  private var byteCount = 0

  static let shareMin = 1 << 20
  /// A busy shard borrows up to so many shares of its node's room, and a node has at least that room.
  static let sharesMax = 32
  private static let chunkBytes = 32 << 10
  private static let lifetimeMilliseconds: UInt64 = 60_000

  func append(_ command: ActorCommand, at position: UInt64, time: UInt64, share: Int) {
    if position != last + 1 {
      chunks = []
      byteCount = 0
    }
    last = position
    if chunks.last?.commands.byteCount ?? .max >= Self.chunkBytes {
      while chunks.count > 1,
        byteCount > share * Self.sharesMax || chunks[0].time + Self.lifetimeMilliseconds < time
      {
        byteCount -= chunks.removeFirst().commands.byteCount
      }
      chunks.append(Chunk(after: position - 1, time: time))
    }
    let index = chunks.count - 1
    byteCount -= chunks[index].commands.byteCount
    chunks[index].time = time
    ArchivedCommands.append(at: time, to: &chunks[index].commands, command.append)
    byteCount += chunks[index].commands.byteCount
  }

  /// Drops the expired commands of a reactor's replicas, and the oldest of all beyond their room.
  static func trim(_ tails: [CommandTail], to bytesMax: Int, at time: UInt64) {
    var byteCount = tails.reduce(0) { $0 + $1.byteCount }
    while let oldest = tails.min(by: { $0.oldestTime < $1.oldestTime }), !oldest.chunks.isEmpty,
      byteCount > bytesMax || oldest.oldestTime + 2 * lifetimeMilliseconds < time
    {
      let dropped = oldest.chunks.removeFirst().commands.byteCount
      oldest.byteCount -= dropped
      byteCount -= dropped
    }
  }

  private var oldestTime: UInt64 { chunks.first?.time ?? .max }

  /// About `byteCountTarget` bytes of the commands after a position; `nil` if they are gone.
  func commands(after position: UInt64, byteCountTarget: Int) -> ArchivedCommands? {
    guard position <= last, let start = chunks.lastIndex(where: { $0.after <= position }) else {
      return nil
    }
    var found = ArchivedCommands(after: position)
    for index in start..<chunks.count where found.bytes.count < byteCountTarget {
      let through = index + 1 < chunks.count ? chunks[index + 1].after : last
      found.append(
        .init(after: chunks[index].after, through: through, bytes: chunks[index].commands.bytes))
    }
    return found
  }
}

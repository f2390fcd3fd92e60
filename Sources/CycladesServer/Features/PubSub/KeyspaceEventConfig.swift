import CycladesReplication
import CycladesStore
import CycladesTransport

/// The value of `notify-keyspace-events`: that of the configuration, or of the latest CONFIG SET on
/// any node.
///
/// A shard's leader publishes its events, and any node may lead. So every node that knows of a
/// CONFIG SET rebroadcasts it, for nodes that start later.
struct KeyspaceEventConfig {
  private(set) var kinds: KeyEvents.Kinds
  /// The time of the CONFIG SET in milliseconds since 1970; 0 if there was none.
  private var setAt: UInt64 = 0
  private var broadcastAt: Instant?

  private static let interval = Duration.seconds(1)

  init(_ kinds: KeyEvents.Kinds) { self.kinds = kinds }

  mutating func set(_ kinds: KeyEvents.Kinds, at time: UInt64) {
    self.kinds = kinds
    setAt = max(time, setAt + 1)
    broadcastAt = nil
  }

  /// The notice that is due, if any: `| NoticeKind u8 | kinds u16 | set at u64 |`.
  mutating func notice(now: Instant) -> [UInt8]? {
    guard setAt > 0, broadcastAt.map({ now - $0 >= Self.interval }) ?? true else { return nil }
    broadcastAt = now
    var notice = Reply()
    notice.append(NoticeKind.keyspaceEventConfig.rawValue)
    notice.append(littleEndian: kinds.rawValue)
    notice.append(littleEndian: setAt)
    return notice.bytes
  }

  /// Adopts another node's value if it is newer.
  mutating func receive(_ notice: RawSpan) {
    guard notice.byteCount == 11, let time = notice.littleEndianInteger(at: 3, as: UInt64.self),
      time > setAt
    else { return }
    kinds = KeyEvents.Kinds(rawValue: notice.littleEndianInteger(at: 1, as: UInt16.self)!)
    setAt = time
  }
}

import CycladesPaxos
import CycladesReplication
import CycladesStore
import DequeModule

/// The latest changes of keys in a reactor's replicas, for nodes that have tracking clients but no
/// replica. It exists only while such a node polls it; see ``ChangePoller``.
struct ChangeJournal {
  /// `| node u32 | count u32 | shard u32 ... | position u64 ... |`
  struct Question {
    var node: NodeID
    var shards: [UInt32]
    /// By reactor, where the last page ended.
    var positions: [UInt64]
  }

  /// The first record is `| position u64 | is complete u8 | shard u32 ... |`, and each further one
  /// `| author's client ID u64 | key |`.
  struct Page {
    var position: UInt64
    /// The shards of the question that this reactor has.
    var shards: [UInt32]
    /// `nil` if any key may have changed.
    var changes: [KeyChange]?
  }

  private var changes: Deque<KeyChange> = []
  private var end: UInt64
  private var byteCount = 0

  private static let bytesMax = 2 << 20
  private static let overhead = 64

  /// - Parameter position: random, so that no position of an earlier journal lies in this one.
  init(position: UInt64) { end = position }

  /// Records changes; `nil` means all keys.
  mutating func append(_ added: [KeyChange]?) {
    guard let added else { return self = Self(position: end &+ 1) }
    changes += added
    end &+= UInt64(added.count)
    byteCount += added.reduce(0) { $0 + $1.key.count + Self.overhead }
    while byteCount > Self.bytesMax { byteCount -= changes.removeFirst().key.count + Self.overhead }
  }

  func page(after position: UInt64?, of shards: [UInt32], _ table: SlotTable) -> Page {
    guard let position, end &- position <= changes.count else {
      return Page(position: end, shards: shards)
    }
    let found = changes.suffix(Int(end &- position)).filter { change in
      let key = change.key
      return shards.contains(UInt32(table.shard(of: key.rawSpan)))
    }
    return Page(position: end, shards: shards, changes: Array(found))
  }
}

extension ChangeJournal.Question {
  init?(_ bytes: [UInt8]) {
    var reader = ByteReader(bytes.rawSpan)
    guard let node = reader.read(UInt32.self), let count = reader.read(UInt32.self) else {
      return nil
    }
    self.init(node: NodeID(node), shards: [], positions: [])
    while shards.count < count, let shard = reader.read(UInt32.self) { shards.append(shard) }
    while let position = reader.read(UInt64.self) { positions.append(position) }
  }

  var bytes: [UInt8] {
    var bytes = Reply()
    for number in [node.rawValue, UInt32(shards.count)] + shards {
      bytes.append(littleEndian: number)
    }
    for position in positions { bytes.append(littleEndian: position) }
    return bytes.bytes
  }
}

extension ChangeJournal.Page {
  init?(_ records: [[UInt8]], for node: NodeID) {
    guard let head = records.first else { return nil }
    var reader = ByteReader(head.rawSpan)
    guard let position = reader.read(UInt64.self), let isComplete = reader.read(UInt8.self) else {
      return nil
    }
    self.init(position: position, shards: [])
    while let shard = reader.read(UInt32.self) { shards.append(shard) }
    if isComplete == 0 { return }
    changes = records.dropFirst().map { record in
      let client = record.rawSpan.littleEndianInteger(at: 0, as: UInt64.self) ?? 0
      return KeyChange(
        key: Array(record.dropFirst(8)),
        author: client == 0 ? nil : CommandAuthor(node: node.rawValue, client: client))
    }
  }

  func records(for node: NodeID) -> [[UInt8]] {
    var head = Reply()
    head.append(littleEndian: position)
    head.append(UInt8(changes == nil ? 0 : 1))
    for shard in shards { head.append(littleEndian: shard) }
    return [head.bytes]
      + (changes ?? []).map { change in
        var record = Reply()
        record.append(littleEndian: change.client(of: node) ?? 0)
        record.append(contentsOf: change.key)
        return record.bytes
      }
  }
}

import CycladesPaxos
import CycladesReplication
import CycladesStore

/// ACL LOG: the recent failed logins and denied commands of all nodes.
///
/// Every reactor has a copy, and broadcasts its own denials once per event loop iteration.
final class DenialLog: IterationFeature {
  /// What was denied. Repetitions within a minute share an entry.
  struct Denial: Equatable {
    /// `auth`, `command`, `key` or `channel`.
    var reason: String
    /// `toplevel` or `multi`.
    var context: String
    var object: String
    var user: String
  }

  struct Entry {
    var denial: Denial
    /// The CLIENT INFO of the latest client.
    var client: String
    var count: UInt64 = 1
    /// In milliseconds since 1970.
    var createdAt: UInt64
    var updatedAt: UInt64
    var id = 0
  }

  /// Newest first.
  private(set) var entries: [Entry] = []
  private var unsent: [Entry] = []
  private var nextID = 0
  private let cluster: ClusterView

  private static let countMax = 128
  private static let mergeMilliseconds: UInt64 = 60_000
  private static let fieldBytesMax = 1024

  init(_ cluster: ClusterView) { self.cluster = cluster }

  func record(reason: String, object: String, user: String, client: String, isInMulti: Bool) {
    func cut(_ text: String) -> String {
      String(decoding: text.utf8.prefix(Self.fieldBytesMax), as: UTF8.self)
    }
    let denial = Denial(
      reason: reason, context: isInMulti ? "multi" : "toplevel", object: cut(object),
      user: cut(user))
    let time = cluster.host.time
    let entry = Entry(denial: denial, client: cut(client), createdAt: time, updatedAt: time)
    add(entry)
    Self.merge(entry, into: &unsent)
  }

  /// Empties the log on all nodes.
  func reset() {
    (entries, unsent) = ([], [])
    cluster.host.notify([NoticeKind.denials.rawValue].rawSpan)
  }

  private func add(_ entry: Entry) {
    var entry = entry
    entry.id = nextID
    if Self.merge(entry, into: &entries) { nextID += 1 }
  }

  /// Returns whether the entry is a new one.
  @discardableResult
  private static func merge(_ entry: Entry, into entries: inout [Entry]) -> Bool {
    var entry = entry
    let index = entries.firstIndex {
      $0.denial == entry.denial && entry.updatedAt <= $0.updatedAt &+ mergeMilliseconds
    }
    if let index {
      let earlier = entries.remove(at: index)
      (entry.id, entry.createdAt) = (earlier.id, earlier.createdAt)
      entry.count &+= earlier.count
    }
    entries.insert(entry, at: 0)
    if entries.count > countMax { entries.removeLast() }
    return index == nil
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.denials] }

  /// The notice is `| kind u8 |`, then for each entry `| count u64 | time u64 |` and five strings,
  /// each after its length as u16. One without entries resets the log.
  func iterationEnding() {
    if unsent.isEmpty { return }
    var notice = Reply()
    notice.append(NoticeKind.denials.rawValue)
    for entry in unsent.reversed() {
      notice.append(littleEndian: entry.count)
      notice.append(littleEndian: entry.updatedAt)
      let denial = entry.denial
      for field in [denial.reason, denial.context, denial.object, denial.user, entry.client] {
        notice.append(littleEndian: UInt16(field.utf8.count))
        notice.append(contentsOf: field.utf8)
      }
    }
    unsent = []
    // Clients need no login to cause denials, so these must not crowd out replication.
    cluster.host.remind(notice.bytes.rawSpan)
  }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    var reader = ByteReader(notice, at: 1)
    if reader.isAtEnd { entries = [] }
    while let count = reader.read(UInt64.self), let time = reader.read(UInt64.self) {
      var fields: [String] = []
      for _ in 0..<5 {
        guard let length = reader.read(UInt16.self), let bytes = reader.read(byteCount: Int(length))
        else { return }
        fields.append(String(decoding: bytes, as: UTF8.self))
      }
      let denial = Denial(reason: fields[0], context: fields[1], object: fields[2], user: fields[3])
      add(Entry(denial: denial, client: fields[4], count: count, createdAt: time, updatedAt: time))
    }
  }
}

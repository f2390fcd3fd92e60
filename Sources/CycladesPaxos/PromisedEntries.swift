/// The result of phase 1: for each undecided slot, the entry with the highest ballot that any
/// promise reported.
struct PromisedEntries {
  /// The first slot that `prepare` asked about.
  private(set) var from: Slot
  private var entries: [Entry?] = []

  init(from: Slot) { self.from = from }

  /// The last slot for which an entry was reported; `from - 1` if there is none.
  var last: Slot { from + Slot(entries.count) - 1 }

  /// The entry that may have been decided in a slot; nil if none can have been.
  subscript(slot: Slot) -> Entry? {
    slot >= from && slot <= last ? entries[Int(slot - from)] : nil
  }

  /// Adds an entry that an acceptor reported. Of two entries for a slot, the one with the higher
  /// ballot is kept, because only it can have been decided.
  mutating func add(_ entry: Entry) {
    guard entry.slot >= from else { return }
    let offset = Int(entry.slot - from)
    while entries.count <= offset { entries.append(nil) }
    if let other = entries[offset], other.ballot >= entry.ballot { return }
    entries[offset] = entry
  }

  /// The last slot in which an acceptor that promised may have accepted anything, damaged slots
  /// included.
  func horizon(_ peers: [Peer]) -> Slot {
    peers.reduce(last) { max($0, $1.hasVoted ? $1.unknown?.upperBound ?? 0 : 0) }
  }
}

import CycladesState
import Synchronization

/// A collection whose entries are stored one by one.
///
/// Replicas know an entry by its slot and never compare keys, so it does not matter how a key's
/// equality relates to its encoding.
protocol DurableCollection: ReferableCollection {
  associatedtype Entry: Codable & Sendable

  var entries: Entries { get }
  /// Whether it can be opened without decoding its entries.
  static var opensLazily: Bool { get }
  /// Opens stored entries.
  init(restoring entries: Entries) throws
  /// Throws if the entry could not be found once it is decoded.
  static func checkKey(of entry: Entry) throws
}

/// The storage of a durable collection.
struct Entries: Sendable {
  var tree = SlotTree()
  /// `nil` until the first entry is added.
  var lineage: Lineage?

  /// Set if leaves of the tree may still be encoded.
  var decoder: LazyEntries?

  @inline(__always) func value<Entry>(of leaf: SlotTree.Leaf, as _: Entry.Type) -> Entry {
    guard let decoder, leaf.isEncoded else { return leaf.value(as: Entry.self) }
    return decoder.decoded(leaf).value(as: Entry.self)
  }

  /// See `SlotTree.uniqueBox`.
  mutating func uniqueBox<Entry>(at slot: Int, of _: Entry.Type) -> SlotTree.Box<Entry> {
    if decoder != nil, let leaf = tree[slot], leaf.isEncoded {
      tree[slot] = SlotTree.Box(value(of: leaf, as: Entry.self))
    }
    return tree.uniqueBox(at: slot, of: Entry.self)
  }

  mutating func set(_ entry: some Any, at slot: Int) {
    if tree.isEmpty { lineage = Lineage() }
    tree[slot] = SlotTree.Box(entry)
  }
}

/// Shared by all versions and copies of a collection. It only helps to find a stored version with
/// few differences; a delta against any other would be as correct.
final class Lineage: Sendable {
  /// Where a version was last stored: ordinals and slots in turn, from the root of a state.
  let path = Mutex<[Int]>([])
}

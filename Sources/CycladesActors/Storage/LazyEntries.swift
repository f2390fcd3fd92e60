import CycladesState
import Synchronization

/// Decodes the entries of a large collection when they are first used.
///
/// A subscript cannot throw. So this is used only once the release is known to read the shard, and an
/// entry that fails all the same fails the method, which goes on with a placeholder.
final class LazyEntries: @unchecked Sendable {
  /// Unchecked: the boxes here are never changed.
  private struct Decoded: @unchecked Sendable { let leaf: SlotTree.Leaf }

  /// Keeps the leaves, whose identities are the keys of `cache`.
  private let source: SlotTree
  private let decode: (StoredState) throws -> SlotTree.Leaf
  private let standIn: SlotTree.Leaf
  private let onFailure: @Sendable (any Error) -> Void
  private let cache = Mutex<[ObjectIdentifier: Decoded]>([:])

  /// Smaller collections are decoded at once.
  static let countMin = 256

  init(
    _ source: SlotTree, standIn: SlotTree.Leaf, onFailure: @escaping @Sendable (any Error) -> Void,
    decode: @escaping (StoredState) throws -> SlotTree.Leaf
  ) {
    self.source = source
    self.standIn = standIn
    self.onFailure = onFailure
    self.decode = decode
  }

  func decoded(_ leaf: SlotTree.Leaf) -> SlotTree.Leaf {
    let id = ObjectIdentifier(leaf)
    if let known = cache.withLock({ $0[id] }) { return known.leaf }
    do {
      let decoded = Decoded(leaf: try decode(leaf.value(as: StoredState.self)))
      cache.withLock { $0[id] = decoded }
      return decoded.leaf
    } catch {
      onFailure(error)
      return standIn
    }
  }
}

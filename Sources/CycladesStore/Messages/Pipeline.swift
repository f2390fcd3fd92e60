package import CycladesStateMachine

/// Commands that take effect in their order, within one transaction.
///
/// An *item* is a command that is ``Command/isPipelinable``, a call of a script that declares its keys,
/// or a MULTI block without WATCH.
package struct Pipeline {
  /// What running an item takes.
  package struct Traits {
    /// Whether a validated read can answer it.
    package var isRead: Bool
    package var hasScripts = false
    /// Whether it is a MULTI block, or has a command that must see several keys at once.
    package var isCompound = false

    package init(isRead: Bool) { self.isRead = isRead }
  }

  /// The packed items, each after its 32-bit size.
  package var items = Reply()
  package private(set) var count = 0
  /// Those of all items together.
  package private(set) var traits = Traits(isRead: true)
  /// The sources of the scripts that are called by digest.
  package var sources: [UInt64: [UInt8]] = [:]

  /// No key of such an item is too long, so none of its parts can fail alone.
  package static let itemBytesMax = 256 << 10

  package init() {}

  /// Accounts for items that were just appended.
  @inline(__always)
  package mutating func note(_ added: Traits, count: Int = 1) {
    self.count += count
    if !added.isRead { traits.isRead = false }
    if added.hasScripts { traits.hasScripts = true }
    if added.isCompound { traits.isCompound = true }
  }

  /// Appends items of another pipeline, which lie in a range of its bytes.
  mutating func append(_ range: Range<Int>, count: Int, of other: borrowing Pipeline) {
    let bytes = other.items.bytes
    items.append(bytes.rawSpan.extracting(range))
    note(other.traits, count: count)
    if !other.sources.isEmpty { sources.merge(other.sources) { known, _ in known } }
  }

  /// Keeps the buffer.
  package mutating func removeAll() {
    items.removeAll()
    count = 0
    traits = Traits(isRead: true)
    if !sources.isEmpty { sources.removeAll(keepingCapacity: true) }
  }
}

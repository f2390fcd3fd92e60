package import CycladesState
import HashTreeCollections

/// A dictionary of which an actor's commit stores only the changed entries.
///
/// ```swift
/// var items = DurableDictionary<String, Int>()
/// items["tea", default: 0] += 1
/// ```
///
/// It is a value, and its copies share their storage. Reading, setting and removing an entry take
/// O(log *n*). The order of the entries is unspecified. Outside an actor's state it is coded as a
/// `Dictionary`.
public struct DurableDictionary<Key: Hashable & Codable & Sendable, Value: Codable & Sendable>:
  Sendable
{
  typealias Entry = DictionaryEntry<Key, Value>

  private(set) var entries = Entries()
  private var slots = TreeDictionary<Key, Int>()
  private var nextSlot = 0

  /// Makes an empty dictionary.
  public init() {}

  /// The value of a key. Setting `nil` removes the entry.
  public subscript(key: Key) -> Value? {
    get { slots[key].flatMap { entry(at: $0).value } }
    _modify {
      if let slot = slots[key] {
        let box = entries.uniqueBox(at: slot, of: Entry.self)
        defer { if box.value.value == nil { removeValue(forKey: key) } }
        yield &box.value.value
      } else {
        var value: Value?
        defer { if let value { _ = add(key, value) } }
        yield &value
      }
    }
  }

  /// The value of a key, or a default, which a change stores.
  public subscript(key: Key, default defaultValue: @autoclosure () -> Value) -> Value {
    get { self[key] ?? defaultValue() }
    _modify {
      let slot = slots[key] ?? add(key, defaultValue())
      yield &self[valueAt: Index(slot: slot)]
    }
  }

  subscript(valueAt index: Index) -> Value {
    get { self[index].value }
    _modify {
      let box = entries.uniqueBox(at: index.slot, of: Entry.self)
      yield &box.value.value!
    }
  }

  /// Removes the entry of a key, and returns its value.
  @discardableResult public mutating func removeValue(forKey key: Key) -> Value? {
    guard let slot = slots.removeValue(forKey: key) else { return nil }
    defer { entries.tree[slot] = nil }
    return entry(at: slot).value
  }

  /// Removes the entry at a position, and returns it.
  @discardableResult public mutating func remove(at index: Index) -> Element {
    let element = self[index]
    slots[element.key] = nil
    entries.tree[index.slot] = nil
    return element
  }

  /// The position of a key's entry.
  public func index(forKey key: Key) -> Index? { slots[key].map(Index.init) }

  private mutating func add(_ key: Key, _ value: Value) -> Int {
    defer { nextSlot += 1 }
    slots[key] = nextSlot
    entries.set(Entry(key: key, value: value), at: nextSlot)
    return nextSlot
  }

  private func entry(at slot: Int) -> Entry {
    guard let leaf = entries.tree[slot] else { preconditionFailure("Index out of range") }
    return entries.value(of: leaf, as: Entry.self)
  }
}

extension DurableDictionary: Collection {
  /// A key and its value.
  public typealias Element = (key: Key, value: Value)

  /// The position of an entry.
  public struct Index: Comparable, Hashable, Sendable {
    fileprivate let slot: Int

    /// Whether `a` comes first in an iteration.
    public static func < (a: Self, b: Self) -> Bool { a.slot < b.slot }
  }

  /// The number of entries.
  public var count: Int { entries.tree.count }
  /// The position of the first entry.
  public var startIndex: Index { Index(slot: entries.tree.firstSlot() ?? nextSlot) }
  /// The position after the last entry.
  public var endIndex: Index { Index(slot: nextSlot) }

  /// The position of the next entry.
  public func index(after index: Index) -> Index {
    Index(slot: entries.tree.firstSlot(from: index.slot + 1) ?? nextSlot)
  }

  /// The entry at a position.
  public subscript(index: Index) -> Element {
    let entry = entry(at: index.slot)
    return (entry.key, entry.value!)
  }
}

extension DurableDictionary: Codable {
  /// Decodes what a `Dictionary` or a `DurableDictionary` has encoded.
  public init(from decoder: any Decoder) throws {
    self = try .decodeReferable(from: decoder) { Self($0) }
  }
  /// Encodes as a `Dictionary` does, except in the commit of an actor.
  public func encode(to encoder: any Encoder) throws { try encodeReferable(to: encoder) }
}

extension DurableDictionary: DurableCollection {
  package static var shape: CollectionReference.Shape { [Key: Value].shape }
  package var identity: UInt? { entries.tree.identity }
  package var plain: [Key: Value] { Dictionary(self) }

  /// The keys are decoded at once, and only a name can be without its value.
  static var opensLazily: Bool { [Key: Value].hasNamedKeys }

  init(restoring stored: Entries) throws {
    entries = stored
    try stored.tree.forEachLeaf { slot, leaf in
      let key = try leaf.isEncoded ? Entry.key(of: leaf) : leaf.value(as: Entry.self).key
      guard slots.updateValue(slot, forKey: key) == nil else {
        throw StateCodingError("two stored keys are now equal, so one entry would be lost")
      }
      nextSlot = slot + 1
    }
  }

  static func checkKey(of entry: Entry) throws {
    if Key.self == String.self || Key.self == Int.self { return }
    let copy: DictionaryEntry<Key, Bool> = try SmallBytes(
      encoding: DictionaryEntry(key: entry.key, value: true)
    ).decoded()
    guard copy.key == entry.key else {
      throw StateCodingError(
        "a key of the type \(Key.self) decodes to another key; encode all that == compares")
    }
  }
}

extension DurableDictionary {
  /// The keys, in the order of the entries.
  public var keys: Keys { Keys(base: self) }

  /// The values, in the order of the entries. They can be changed in place.
  public var values: Values {
    get { Values(base: self) }
    _modify {
      var view = Values(base: exchange(&self, with: Self()))
      defer { self = view.base }
      yield &view
    }
  }

  /// A view of a dictionary's keys.
  public struct Keys: Collection, Equatable, Sendable, CustomStringConvertible {
    fileprivate var base: DurableDictionary

    /// The number of entries.
    public var count: Int { base.count }
    /// The position of the first entry.
    public var startIndex: DurableDictionary.Index { base.startIndex }
    /// The position after the last entry.
    public var endIndex: DurableDictionary.Index { base.endIndex }
    /// As that of an `Array`.
    public var description: String { Array(self).description }

    /// The position of the next entry.
    public func index(after index: DurableDictionary.Index) -> DurableDictionary.Index {
      base.index(after: index)
    }

    /// The key at a position.
    public subscript(index: DurableDictionary.Index) -> Key { base[index].key }

    /// Whether the dictionary has a key, in O(log *n*).
    public func contains(_ key: Key) -> Bool { base.index(forKey: key) != nil }

    /// Whether both have the same keys, in any order.
    public static func == (a: Self, b: Self) -> Bool {
      a.count == b.count && a.allSatisfy(b.contains)
    }
  }

  /// A view of a dictionary's values.
  public struct Values: MutableCollection, Sendable, CustomStringConvertible {
    fileprivate var base: DurableDictionary

    /// The number of entries.
    public var count: Int { base.count }
    /// The position of the first entry.
    public var startIndex: DurableDictionary.Index { base.startIndex }
    /// The position after the last entry.
    public var endIndex: DurableDictionary.Index { base.endIndex }
    /// As that of an `Array`.
    public var description: String { Array(self).description }

    /// The position of the next entry.
    public func index(after index: DurableDictionary.Index) -> DurableDictionary.Index {
      base.index(after: index)
    }

    /// The value at a position.
    public subscript(index: DurableDictionary.Index) -> Value {
      get { base[valueAt: index] }
      _modify { yield &base[valueAt: index] }
    }
  }
}

package import CycladesState

/// An array of which an actor's commit stores only the changed elements.
///
/// ```swift
/// var lines = DurableArray<String>()
/// lines.append("hello")
/// if lines.count > 1000 { lines.removeFirst() }
/// ```
///
/// It is a value, and its copies share their storage. Reading, setting or removing an element, and
/// adding one at either end, take O(log *n*). An insertion in between moves the elements on its shorter
/// side. Outside an actor's state it is coded as an `Array`.
public struct DurableArray<Element: Codable & Sendable>: Sendable {
  private(set) var entries = Entries()
  /// The slot of the first element, if the others follow without gaps.
  private var head: Int? = 0

  /// Makes an empty array.
  public init() {}

  private func slot(_ index: Int) -> Int {
    precondition(indices.contains(index), "Index out of range")
    return head.map { $0 + index } ?? entries.tree.slot(atRank: index)
  }

  private mutating func findHead() {
    let first = entries.tree.firstSlot() ?? 0
    head = entries.tree.firstSlot(from: first + count) == nil ? first : nil
  }
}

extension DurableArray: RandomAccessCollection, MutableCollection, RangeReplaceableCollection {
  /// Always 0.
  public var startIndex: Int { 0 }
  /// The number of elements.
  public var endIndex: Int { entries.tree.count }

  /// The element at a position.
  public subscript(index: Int) -> Element {
    get { entries.value(of: entries.tree[slot(index)]!, as: Element.self) }
    _modify {
      let box = entries.uniqueBox(at: slot(index), of: Element.self)
      yield &box.value
    }
  }

  /// Adds an element at the end.
  public mutating func append(_ element: Element) {
    entries.set(element, at: head.map { $0 + count } ?? slot(count - 1) + 1)
  }

  /// Replaces a range of elements. If it grows, those before or after it move, whichever are fewer.
  public mutating func replaceSubrange(_ range: Range<Int>, with elements: some Collection<Element>)
  {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "Range out of bounds")
    let growth = elements.count - range.count
    let (before, after) = (0..<range.lowerBound, range.upperBound..<count)
    let leavesGap = growth < 0 && !before.isEmpty && !after.isEmpty
    guard var first = head, !leavesGap else { return replaceAmongGaps(range, with: elements) }
    for index in range { entries.tree[first + index] = nil }
    if before.count < after.count {
      move(before, from: first, by: -growth)
      first -= growth
    } else {
      move(after, from: first, by: growth)
    }
    head = first
    for (index, element) in zip(range.lowerBound..., elements) {
      entries.set(element, at: first + index)
    }
  }

  private mutating func move(_ range: Range<Int>, from head: Int, by distance: Int) {
    guard distance != 0 else { return }
    for step in 0..<range.count {
      let slot = head + (distance < 0 ? range.lowerBound + step : range.upperBound - 1 - step)
      entries.tree[slot + distance] = entries.tree[slot]
      entries.tree[slot] = nil
    }
  }

  private mutating func replaceAmongGaps(
    _ range: Range<Int>, with elements: some Collection<Element>
  ) {
    for slot in range.map(slot) { entries.tree[slot] = nil }
    head = nil
    let (position, added) = (range.lowerBound, elements.count)
    // The new elements adjoin one neighbour, and push those on the shorter side into the next gaps.
    let step = position < count - position ? -1 : 1
    let start = isEmpty ? 0 : step < 0 ? slot(position) - added : slot(position - 1) + 1
    var (index, free) = step < 0 ? (position - 1, start - 1) : (position, start + added)
    var moves: [(from: Int, to: Int)] = []
    while indices.contains(index), case let taken = slot(index), (free - taken) * step > 0 {
      moves.append((taken, free))
      index += step
      free += step
    }
    for (from, to) in moves.reversed() {
      entries.tree[to] = entries.tree[from]
      entries.tree[from] = nil
    }
    for (slot, element) in zip(start..., elements) { entries.set(element, at: slot) }
    findHead()
  }

  /// Removes the elements that satisfy a predicate.
  public mutating func removeAll(where isRemoved: (Element) throws -> Bool) rethrows {
    let removes = try map(isRemoved)
    for slot in indices.filter({ removes[$0] }).map(slot) { entries.tree[slot] = nil }
    findHead()
  }

  /// The elements that satisfy a predicate, in an array that shares storage with this one.
  public func filter(_ isIncluded: (Element) throws -> Bool) rethrows -> Self {
    var result = self
    try result.removeAll { try !isIncluded($0) }
    return result
  }
}

extension DurableArray: ExpressibleByArrayLiteral, CustomStringConvertible, CustomReflectable {
  /// Makes an array from a literal.
  public init(arrayLiteral elements: Element...) { self.init(elements) }
  /// As that of an `Array`.
  public var description: String { plain.description }
  /// Shows the elements.
  public var customMirror: Mirror {
    Mirror(self, unlabeledChildren: self, displayStyle: .collection)
  }
}

extension DurableArray: Equatable where Element: Equatable {
  /// Whether both have equal elements in the same order.
  public static func == (a: Self, b: Self) -> Bool {
    a.identity == b.identity || a.count == b.count && a.elementsEqual(b)
  }
}

extension DurableArray: Hashable where Element: Hashable {
  /// Hashes the elements.
  public func hash(into hasher: inout Hasher) {
    hasher.combine(count)
    for element in self { hasher.combine(element) }
  }
}

extension DurableArray: Codable {
  /// Decodes what an `Array` or a `DurableArray` has encoded.
  public init(from decoder: any Decoder) throws {
    self = try .decodeReferable(from: decoder) { Self($0) }
  }
  /// Encodes as an `Array` does, except in the commit of an actor.
  public func encode(to encoder: any Encoder) throws { try encodeReferable(to: encoder) }
}

extension DurableArray: DurableCollection {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { entries.tree.identity }
  package var plain: [Element] { Array(self) }

  static var opensLazily: Bool { true }

  init(restoring entries: Entries) throws {
    self.entries = entries
    findHead()
  }

  static func checkKey(of entry: Element) {}
}

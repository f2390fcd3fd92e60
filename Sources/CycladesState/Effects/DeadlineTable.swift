import HashTreeCollections
import HeapModule

protocol DeadlineValue: Sendable {
  var byteCount: Int { get }
}

/// Named values that fall due in the order of their deadlines, and then of their insertion.
struct DeadlineTable<Value: DeadlineValue> {
  struct Entry: Sendable {
    var value: Value
    var deadline: UInt64
    /// Unique, and rising with each insertion.
    var order: UInt64
  }

  private struct Item: Comparable {
    let deadline: UInt64
    let order: UInt64
    let name: ExactString

    static func < (a: Item, b: Item) -> Bool { (a.deadline, a.order) < (b.deadline, b.order) }
    static func == (a: Item, b: Item) -> Bool { a.order == b.order }
  }

  /// All that a snapshot needs, so the heap is never copied.
  private(set) var entries: TreeDictionary<ExactString, Entry>
  /// Has an item for each entry, at or before its deadline, so that postponing one changes nothing
  /// here. It may have items of removed entries. The minimum is always exact.
  private var heap = Heap<Item>()

  /// An estimate of the memory of all entries.
  private(set) var byteCount = 0

  init(_ entries: TreeDictionary<ExactString, Entry> = [:]) {
    self.entries = entries
    for (name, entry) in entries { byteCount += Self.byteCount(of: entry, name) }
    rebuildHeap()
  }

  var nextDeadline: UInt64? { heap.min?.deadline }

  /// Inserts, replaces or, with `nil`, removes an entry.
  mutating func set(_ entry: Entry?, for name: ExactString) {
    let old: Entry?
    if let entry {
      old = entries.updateValue(entry, forKey: name)
      if old.map({ entry.deadline < $0.deadline }) ?? true { enqueue(entry, name) }
    } else {
      old = entries.removeValue(forKey: name)
    }
    byteCount += Self.byteCount(of: entry, name) - Self.byteCount(of: old, name)
    if old == nil { return }
    if heap.count > 2 * entries.count + 64 { return rebuildHeap() }
    guard heap.min?.name == name else { return }
    while let first = heap.min, case let current = entries[first.name],
      current?.order != first.order
    {
      _ = heap.popMin()
      if let current { enqueue(current, first.name) }
    }
  }

  static func byteCount(of entry: Entry?, _ name: ExactString) -> Int {
    guard let entry else { return 0 }
    let overhead = 128
    return overhead + name.text.utf8.count + entry.value.byteCount
  }

  private mutating func enqueue(_ entry: Entry, _ name: ExactString) {
    heap.insert(Item(deadline: entry.deadline, order: entry.order, name: name))
  }

  /// Removes the first entry that is due.
  mutating func pop(dueAt time: UInt64) -> Entry? {
    guard let first = heap.min, first.deadline <= time else { return nil }
    defer { set(nil, for: first.name) }
    return entries[first.name]
  }

  private mutating func rebuildHeap() {
    heap = Heap(entries.map { Item(deadline: $1.deadline, order: $1.order, name: $0) })
  }
}

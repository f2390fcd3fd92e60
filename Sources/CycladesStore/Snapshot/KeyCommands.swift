import CycladesStateMachine
import CycladesTransport

/// Builds the commands that recreate one key in another store. The first creates it, and the others
/// add to it, in order.
///
/// A command has at most `argumentsMax` arguments after the key, and holds about 1 MiB or a single
/// element, so any store that accepted the element accepts the command. Long strings are sent in
/// pieces.
package struct KeyCommands {
  private static let bytesMax = 1 << 20

  private let head: [[UInt8]]
  private let argumentsMax: Int
  private var full: [[[UInt8]]] = []
  private var open: [[UInt8]]
  private var byteCount = 0
  /// The fields of a hash that have a TTL, by their expiry time.
  private var expiringFields: [UInt64: [[UInt8]]] = [:]
  private static let fieldExpiry = "HPEXPIREAT"

  /// Begins a collection whose elements are added by `command`, which takes any number of them.
  package init(_ command: String, _ key: [UInt8], argumentsMax: Int = 1024) {
    head = [Array(command.utf8), key]
    open = head
    self.argumentsMax = argumentsMax
  }

  /// Adds an element: a member, or a pair in the order in which the command takes it.
  package mutating func add(_ element: [UInt8]...) {
    let size = element.reduce(0) { $0 + $1.count }
    let isFull =
      open.count + element.count > head.count + argumentsMax || byteCount + size > Self.bytesMax
    if isFull, open.count > head.count {
      full.append(open)
      (open, byteCount) = (head, 0)
    }
    open += element
    byteCount += size
  }

  /// Gives a field of a hash an expiry time, in milliseconds since 1970.
  mutating func expire(_ field: [UInt8], at deadline: UInt64) {
    expiringFields[deadline, default: []].append(field)
  }

  /// From when the key that some commands create may be gone: when it expires, or the last of its fields
  /// that have a TTL. `nil` if nothing expires.
  package static func earliestExpiry(_ commands: [[[UInt8]]]) -> UInt64? {
    var (ofKey, ofFields) = (UInt64?.none, UInt64?.none)
    for words in commands {
      func time(at index: Int) -> UInt64? { UInt64(String(decoding: words[index], as: UTF8.self)) }
      if words[0].elementsEqual("SET".utf8), words.count == 5 {
        ofKey = time(at: 4)
      } else if words[0].elementsEqual("PEXPIREAT".utf8) {
        ofKey = time(at: 2)
      } else if words[0].elementsEqual(fieldExpiry.utf8), let time = time(at: 2) {
        ofFields = max(ofFields ?? time, time)
      }
    }
    return ofKey.map { min($0, ofFields ?? $0) } ?? ofFields
  }

  private var fieldExpiries: [[[UInt8]]] {
    expiringFields.sorted { $0.key < $1.key }.flatMap { deadline, fields in
      var lists = KeyCommands(Self.fieldExpiry, head[1], argumentsMax: max(1, argumentsMax - 3))
      for field in fields { lists.add(field) }
      return (lists.full + [lists.open]).map { words -> [[UInt8]] in
        let middle = ["\(deadline)", "FIELDS", "\(words.count - 2)"].map { Array($0.utf8) }
        return lists.head + middle + words[2...]
      }
    }
  }

  /// All commands for a non-empty collection that expires at `deadline`, in milliseconds since
  /// 1970.
  package func finished(expiringAt deadline: UInt64?) -> [[[UInt8]]] {
    full + [open] + fieldExpiries + Self.expiry(head[1], at: deadline)
  }

  /// The command that sets a key's expiry time; none without one.
  package static func expiry(_ key: [UInt8], at deadline: UInt64?) -> [[[UInt8]]] {
    deadline.map { [[Array("PEXPIREAT".utf8), key, Array(String($0).utf8)]] } ?? []
  }

  /// The commands that recreate a string.
  package static func string(
    _ key: [UInt8], _ value: RawSpan, expiringAt deadline: UInt64?
  ) -> [[[UInt8]]] {
    guard value.byteCount > 8 * bytesMax else {
      let set = [Array("SET".utf8), key, value.array]
      return [set + (deadline.map { [Array("PXAT".utf8), Array(String($0).utf8)] } ?? [])]
    }
    // APPEND may have made the string longer than a request may be.
    let pieces = stride(from: 0, to: value.byteCount, by: bytesMax).map { start in
      [
        Array((start == 0 ? "SET" : "APPEND").utf8), key,
        value.extracting(start..<min(start + bytesMax, value.byteCount)).array,
      ]
    }
    return pieces + expiry(key, at: deadline)
  }
}

/// Builds the commands that recreate a stream: its entries, then its metadata, then its groups.
package struct StreamCommands {
  private let key: [UInt8]
  /// The XADD commands, in order.
  private var entries: [[[UInt8]]] = []
  private var state: [[UInt8]] = []
  private var groups: [[[UInt8]]] = []
  /// Entries that were deleted but are still pending.
  private var removed: [StreamID] = []
  private let version: ClusterVersion

  package init(_ key: [UInt8], version: ClusterVersion = .latest) {
    (self.key, self.version) = (key, version)
  }

  /// All commands, in order.
  package var all: [[[UInt8]]] {
    guard !removed.isEmpty else {
      // An entry that is trimmed at once creates an empty stream.
      let first = entries.isEmpty ? [command("XADD", [], "MAXLEN", "0", "0-1", "-", "-")] : entries
      return first + [state] + groups
    }
    // Only an existing entry can be claimed, so deleted ones are added, claimed and deleted again.
    var (added, removals) = (entries.map { (id: Self.id($0[2]), command: $0) }, [[[UInt8]]]())
    var last = StreamID.zero
    // XDEL would set `max-deleted-entry-id`, which XSETID cannot set back to 0-0.
    let trimmedEnd = !version.has(.redis74Streams) ? .zero : added.first?.id ?? .max
    for id in removed.sorted() where id > last {
      last = id
      added.append((id, command("XADD", [], id.string, "-", "-")))
      if id >= trimmedEnd { removals.append(command("XDEL", [], id.string)) }
    }
    if version.has(.redis74Streams) {
      removals.append(command("XTRIM", [], "MAXLEN", "\(entries.count)"))
    }
    added.sort { $0.id < $1.id }
    return added.map(\.command) + groups + removals + [state]
  }

  private func command(
    _ name: String, _ arguments: [[UInt8]] = [], _ texts: String...
  ) -> [[UInt8]] {
    [Array(name.utf8), key] + arguments + texts.map { Array($0.utf8) }
  }

  private static func id(_ text: [UInt8]) -> StreamID { StreamID(text.rawSpan) ?? .zero }

  private mutating func appendToGroups(_ action: String, _ names: [[UInt8]], _ texts: String...) {
    groups.append(
      ["XGROUP", action].map { Array($0.utf8) } + [key] + names + texts.map { Array($0.utf8) })
  }

  /// Adds an entry, after all others.
  package mutating func add(_ id: String, _ fields: [[UInt8]]) {
    entries.append(command("XADD", [Array(id.utf8)] + fields))
  }

  /// Sets the stream's metadata, which XSETID applies after the entries.
  package mutating func remember(last: String, added: Int64, deleted: String) {
    state = command("XSETID", [], last, "ENTRIESADDED", "\(added)", "MAXDELETEDID", deleted)
  }

  /// Adds a group, which has read `read` entries where that is known.
  package mutating func addGroup(_ name: [UInt8], last: String, read: Int64?) {
    appendToGroups("CREATE", [name], last, "ENTRIESREAD", "\(read ?? -1)")
  }

  package mutating func addConsumer(_ consumer: [UInt8], to group: [UInt8]) {
    appendToGroups("CREATECONSUMER", [group, consumer])
  }

  /// Adds a pending entry, which was last delivered at `time`, for the `count`th time.
  package mutating func addDelivery(
    _ id: String, to consumer: [UInt8], of group: [UInt8], time: Int64, count: Int64
  ) {
    let name = Self.id(Array(id.utf8))
    if !hasEntry(name) { removed.append(name) }
    groups.append(
      command(
        "XCLAIM", [group, consumer], "0", id, "TIME", "\(time)", "RETRYCOUNT", "\(count)", "FORCE",
        "JUSTID"))
  }

  private func hasEntry(_ id: StreamID) -> Bool {
    var places = 0..<entries.count
    while !places.isEmpty {
      let middle = (places.lowerBound + places.upperBound) / 2
      let found = Self.id(entries[middle][2])
      if found == id { return true }
      places = found < id ? middle + 1..<places.upperBound : places.lowerBound..<middle
    }
    return false
  }
}

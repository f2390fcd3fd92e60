/// Collects the keyspace notifications of a shard.
///
/// Not replicated: each replica records what it applies, and its node decides which subscribers to
/// notify.
package final class KeyEvents {
  /// The classes of events, as in `notify-keyspace-events`.
  package struct Kinds: OptionSet, Sendable {
    package let rawValue: UInt16
    package init(rawValue: UInt16) { self.rawValue = rawValue }

    package static let generic = Kinds(rawValue: 1)
    package static let string = Kinds(rawValue: 2)
    package static let list = Kinds(rawValue: 4)
    package static let set = Kinds(rawValue: 8)
    package static let hash = Kinds(rawValue: 16)
    package static let sortedSet = Kinds(rawValue: 32)
    package static let expired = Kinds(rawValue: 64)
    package static let evicted = Kinds(rawValue: 128)
    package static let stream = Kinds(rawValue: 256)
    /// Never happens here.
    package static let module = Kinds(rawValue: 512)
    /// Events are published to the channel of their key, `__keyspace@0__:KEY`.
    package static let byKey = Kinds(rawValue: 1024)
    /// Events are published to the channel of their name, `__keyevent@0__:EVENT`.
    package static let byName = Kinds(rawValue: 2048)

    /// Records every event, published or not, for client-side caching. As the kind of an event: a
    /// flush.
    package static let changes = Kinds(rawValue: 4096)

    private static let all = Kinds(rawValue: 1023)
    private static let letters: [(letter: Character, kind: Kinds)] = [
      ("g", .generic), ("$", .string), ("l", .list), ("s", .set), ("h", .hash), ("z", .sortedSet),
      ("x", .expired), ("e", .evicted), ("t", .stream), ("d", .module), ("K", .byKey),
      ("E", .byName),
    ]
    /// All valid flag letters.
    package static let known = "A" + letters.map { String($0.letter) }.joined()

    /// Parses flag letters in any order; `nil` if one is unknown.
    package init?(_ text: String) {
      self = []
      for letter in text {
        guard let kind = letter == "A" ? Self.all : Self.letters.first(where: { $0.0 == letter })?.1
        else { return nil }
        insert(kind)
      }
    }

    /// The flag letters, as Redis prints them.
    package var text: String {
      let rest = isSuperset(of: Self.all) ? subtracting(Self.all) : self
      return (rest == self ? "" : "A")
        + Self.letters.filter { rest.contains($0.kind) }.map { String($0.letter) }.joined()
    }

    /// Whether events must be recorded: for client tracking, or because both a class and a channel
    /// are enabled.
    package var areNoted: Bool {
      contains(.changes) || !isDisjoint(with: [.byKey, .byName]) && !isDisjoint(with: Self.all)
    }
  }

  /// One keyspace event.
  package struct Event {
    package let kind: Kinds
    package let name: StaticString
    package let key: [UInt8]
  }

  /// Lists the shards of a node that have pending events, so that the others need not be polled.
  package final class Signal {
    package fileprivate(set) var shards: [UInt32] = []
    package init() {}

    /// The shards that recorded events since the last call, in ascending order.
    package func take() -> [UInt32] {
      defer { shards.removeAll(keepingCapacity: true) }
      return shards.sorted()
    }
  }

  var kinds: Kinds
  private let signal: Signal
  private let shard: UInt32
  private var events: [Event] = []

  /// Makes a collector for these kinds; `nil` if they enable nothing.
  init?(_ kinds: Kinds, _ signal: Signal, of shard: UInt32) {
    guard kinds.areNoted else { return nil }
    self.kinds = kinds
    self.signal = signal
    self.shard = shard
  }

  func note(_ kind: Kinds, _ name: StaticString, _ key: RawSpan) {
    guard kinds.contains(kind) || kinds.contains(.changes) else { return }
    if events.isEmpty { signal.shards.append(shard) }
    events.append(Event(kind: kind, name: name, key: key.array))
  }

  var count: Int { events.count }

  /// Drops the later events, whose commands were undone.
  func keepFirst(_ count: Int) {
    guard count < events.count else { return }
    events = Array(events[..<count])
    if count == 0 { signal.shards.removeAll { $0 == shard } }
  }

  func take() -> [Event] {
    defer { events.removeAll(keepingCapacity: events.capacity <= 1024) }
    return events
  }
}

/// Collects the keyspace notifications of a shard.
///
/// Not replicated: each replica records what it applies. Of all replicas of all shards, at most one
/// marks an event as to be announced to subscribers.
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

    /// A read of a missing key.
    package static let keyMiss = Kinds(rawValue: 8192)
    /// A key is created. The event of its command follows.
    package static let newKey = Kinds(rawValue: 16384)
    /// The classes that are no changes, and that `A` does not include.
    package static let lookups: Kinds = [.keyMiss, .newKey]

    private static let all = Kinds(rawValue: 1023)
    private static let letters: [(letter: Character, kind: Kinds)] = [
      ("g", .generic), ("$", .string), ("l", .list), ("s", .set), ("h", .hash), ("z", .sortedSet),
      ("x", .expired), ("e", .evicted), ("t", .stream), ("d", .module), ("n", .newKey),
      ("K", .byKey), ("E", .byName), ("m", .keyMiss),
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
      let rest = isSuperset(of: Self.all) ? subtracting([Self.all, .newKey]) : self
      return (rest == self ? "" : "A")
        + Self.letters.filter { rest.contains($0.kind) }.map { String($0.letter) }.joined()
    }

    /// Whether events must be recorded: for client tracking, or because both a class and a channel
    /// are enabled.
    package var areNoted: Bool {
      contains(.changes)
        || !isDisjoint(with: [.byKey, .byName]) && !isDisjoint(with: [Self.all, .lookups])
    }
  }

  /// One keyspace event.
  package struct Event {
    package let kind: Kinds
    package let name: StaticString
    package let key: [UInt8]
    /// The client that caused it, if its command names one.
    package let author: CommandAuthor?
    /// Whether this replica is the one to publish it.
    package let isAnnounced: Bool
  }

  /// Lists the shards of a node that have pending events, so that the others need not be polled.
  package final class Signal {
    package fileprivate(set) var shards: [UInt32] = []
    package init() {}

    func raise(_ shard: UInt32) { shards.append(shard) }

    /// The shards that recorded events since the last call, in ascending order.
    package func take() -> [UInt32] {
      defer { shards.removeAll(keepingCapacity: true) }
      return shards.sorted()
    }
  }

  /// The author of the current command.
  var author: CommandAuthor?
  /// Whether this replica announces the current entry; see `AnnouncingMachine`.
  var isAnnouncing = true
  /// The shard owns the slots below this one. During a split two shards have the other keys, and
  /// would both announce their expiry.
  var ownedSlotsEnd = KeySlot.count
  /// Whether keys that had expired when they migrated here still wait to be removed.
  var hasInheritedBacklog = false
  /// The keys that did not exist before the current command, if `needsLookups`.
  var missingKeys: Set<[UInt8]> = []
  /// The keys on which clients are blocked: those of this node, and those in the shard's queues.
  var watches: (local: KeyWatch?, queued: KeyWatch?)
  /// The patterns of `--keep-together`.
  var patterns: [[UInt8]] = []
  /// The keys that other shards have lent to this one, and whether each was written.
  var borrowed: [[UInt8]: Bool] = [:]
  var recentWrites: RecentWrites?
  /// Takes all events during a trial run.
  var journal: EventJournal?

  private var kinds: Kinds = []
  private var signal = Signal()
  private var shard: UInt32 = 0
  private var events: [Event] = []

  /// The events that give their key a new value, whether or not it had one.
  private static let replacements: Set = ["rename_to", "move_to", "copy_to", "restore"]

  /// Whether anyone is interested in events.
  var isNeeded: Bool {
    !kinds.isEmpty || watches.local != nil || watches.queued != nil || recentWrites != nil
      || !borrowed.isEmpty || journal != nil
  }

  /// Whether commands must look up their keys before they run.
  var needsLookups: Bool { isAnnouncing && !kinds.isDisjoint(with: .lookups) }

  /// Records these kinds from now on.
  func record(_ kinds: Kinds, _ signal: Signal, of shard: UInt32) {
    self.kinds = kinds.areNoted ? kinds : []
    self.signal = signal
    self.shard = shard
    if self.kinds.isEmpty { events = [] }
    missingKeys = []
  }

  /// - Parameter isExpiry: whether time caused the event, and not the current command.
  func note(_ kind: Kinds, _ name: StaticString, _ key: RawSpan, isExpiry: Bool = false) {
    let isChange = kind.isDisjoint(with: .lookups)
    let isBorrowed = !borrowed.isEmpty && borrowed[key.array] != nil
    if isChange, isBorrowed { borrowed[key.array] = true }
    if let journal { return isChange ? journal.note(kind, name, key) : () }
    if isChange {
      if let recentWrites { kind == .changes ? recentWrites.noteAll() : recentWrites.note(key) }
      watches.local?.note(key)
      watches.queued?.note(key)
      if kinds.contains(.newKey), !isExpiry,
        missingKeys.remove(key.array) != nil || Self.replacements.contains("\(name)")
      {
        note(.newKey, "new", key)
      }
    }
    let isAnnounced =
      kinds.contains(kind) && isAnnouncing && !(hasInheritedBacklog && isExpiry)
      && (ownedSlotsEnd == KeySlot.count || isBorrowed
        || KeySlot(key, keepingTogether: patterns).rawValue < ownedSlotsEnd)
    guard isAnnounced || isChange && !isBorrowed && kinds.contains(.changes) else { return }
    if events.isEmpty { signal.raise(shard) }
    events.append(
      Event(
        kind: kind, name: name, key: key.array, author: isExpiry ? nil : author,
        isAnnounced: isAnnounced))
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

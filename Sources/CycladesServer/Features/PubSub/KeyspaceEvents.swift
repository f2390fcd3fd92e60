import CycladesReplication
import CycladesStore
import CycladesTransport

/// Which events of keys are told: those of the configuration, or what CONFIG SET said last on any node.
///
/// The leader of a shard tells, and any node may lead. So a node where it was said, or which heard of it,
/// repeats it for those that start later.
struct EventWish {
  private(set) var kinds: KeyEvents.Kinds
  /// When CONFIG SET said so, in milliseconds since 1970; 0 where it did not.
  private var saidAt: UInt64 = 0
  private var repeatedAt: Instant?

  /// What a notice among nodes begins with that is about events.
  private static let mark: UInt8 = 0x45
  private static let interval = Duration.seconds(1)

  init(_ kinds: KeyEvents.Kinds) { self.kinds = kinds }

  mutating func say(_ kinds: KeyEvents.Kinds, at time: UInt64) {
    self.kinds = kinds
    saidAt = max(time, saidAt + 1)
    repeatedAt = nil
  }

  /// What other nodes are to be told now, if anything: `{ u8 mark, u16 kinds, u64 said at }`.
  mutating func notice(now: Instant) -> [UInt8]? {
    guard saidAt > 0, repeatedAt.map({ now - $0 >= Self.interval }) ?? true else { return nil }
    repeatedAt = now
    var notice = Reply()
    notice.append(Self.mark)
    notice.append(littleEndian: kinds.rawValue)
    notice.append(littleEndian: saidAt)
    return notice.bytes
  }

  /// Takes in what another node told; false when it is about something else.
  mutating func heard(_ notice: RawSpan) -> Bool {
    guard notice.byteCount == 11, notice.byte(at: 0) == Self.mark else { return false }
    let time = notice.littleEndianInteger(at: 3, as: UInt64.self)!
    if time > saidAt {
      kinds = KeyEvents.Kinds(rawValue: notice.littleEndianInteger(at: 1, as: UInt16.self)!)
      saidAt = time
    }
    return true
  }
}

extension StoreNode {
  /// How often all shards are looked at, and not only those with something to tell: there may be new copies, and
  /// lost leaders.
  private static let lookInterval = Duration.milliseconds(50)

  /// Tells what happened to the keys of the shards that this reactor has, once a turn: as the leader to those who
  /// listen for it, and with any copy to those who keep what they read.
  ///
  /// As in Redis nobody waits for that. When a leader changes, what was done just then may be published twice, or
  /// not at all.
  func tellEvents() {
    let now = reactor.now
    let isDue = eventsSeenAt.map { now - $0 >= Self.lookInterval } ?? true
    guard isDue || !eventSignal.shards.isEmpty else { return }
    let noted = eventSignal.take()
    if isDue { eventsSeenAt = now }
    if share.index == 0, let notice = eventWish.notice(now: now) {
      host.remind(notice.rawSpan)
    }
    let isTracked = tracking.isNeeded(at: now)
    let kinds = eventWish.kinds.union(isTracked ? .changes : [])
    guard kinds.areNoted || areEventsNoted else { return }
    areEventsNoted = kinds.areNoted
    var changed: [[UInt8]]? = []
    for shard in isDue ? Array(0..<UInt32(configuration.shardGroups)) : noted {
      guard let copy = host.shard(shard) else { continue }
      let isLed = host.leader(of: shard) == id
      if isDue, isLed, let deadline = copy.nextDeadline, deadline <= host.time {
        // Where nobody writes, a key ends when somebody asks, or a good while later.
        host.read(shard, RequestContext(a: 0, b: 0), RawSpan())
      }
      // Followers note, too: who becomes the leader tells what the last one had no time for.
      let events = copy.takeEvents()
      copy.noteEvents(kinds, eventSignal, of: shard)
      guard !events.isEmpty else { continue }
      for event in events {
        if event.kind == .changes { changed = nil } else { changed?.append(event.key) }
        if isLed, eventWish.kinds.contains(event.kind) { tell(event, eventWish.kinds) }
      }
    }
    guard isTracked else { return endTracking() }
    tellTrackers(of: changed)
    if isDue { keepTracking() }
  }

  private func tell(_ event: KeyEvents.Event, _ kinds: KeyEvents.Kinds) {
    let (database, key) = (KeyName.database(of: event.key), KeyName.own(event.key))
    let name = Array("\(event.name)".utf8)
    if kinds.contains(.byKey) {
      spread(
        PublishedMessage(.channel, channel: "__keyspace@\(database)__:".utf8 + key, payload: name))
    }
    if kinds.contains(.byName) {
      spread(
        PublishedMessage(.channel, channel: "__keyevent@\(database)__:".utf8 + name, payload: key))
    }
  }
}

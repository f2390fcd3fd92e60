import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The subscriber counts of the other nodes.
///
/// PUBLISH and PUBSUB report them, and some applications wait for that many responses. Delivery relies
/// on them only under ``SubscriberLeases``.
///
/// Every reactor broadcasts a numbered change when one of its clients subscribes or unsubscribes.
/// While it has subscribers, it repeats the last number once a second as a heartbeat. A node that
/// has missed a change requests a snapshot, which is sent only to it, since it may hold hundreds of
/// thousands of names:
///
/// ```
/// | NoticeKind u8 | 0 | reactor u8 | number u64 | begins u8 | kind u8 | name |   a change
/// | NoticeKind u8 | 1 | reactor u8 | number u64 |                                a heartbeat
/// | NoticeKind u8 | 2 | reactor u8 | number u64 | entry ... |                    a snapshot
/// | NoticeKind u8 | 3 | reactor u8 | node u32 |                                  a request for one
///
/// entry: | kind u8 | clients u32 | length u32 | name |
/// ```
struct RemoteSubscriptions {
  /// The state of a reactor's subscriptions.
  struct Version {
    /// That of its last change.
    var number: UInt64
    var hasSubscribers: Bool
  }

  private struct Name: Hashable {
    var kind: Subscriptions.Kind
    var bytes: [UInt8]

    func hash(into hasher: inout Hasher) {
      hasher.combine(kind)
      hasher.combine(raw: bytes)
    }
  }

  /// One reactor of a node.
  private struct Source: Hashable {
    var node: NodeID
    var reactor: UInt8
  }

  /// The subscriptions of one remote reactor.
  private struct SourceState {
    var number: UInt64
    var counts: [Name: Int]
    var heardAt: Instant
  }

  private enum Form: UInt8 {
    case change, heartbeat, snapshot, request
  }

  /// Gets the names whose counts change.
  var journal: SubscriptionJournal?
  private let own: Source
  /// The number of the last change. It starts at the current time, so that a restarted node reuses
  /// none.
  private var number: UInt64
  /// The number of subscriptions on this reactor.
  private var ownCount = 0
  private var heartbeatAt: Instant

  private var sources: [Source: SourceState] = [:]
  private var askedAt: [Source: Instant] = [:]
  /// The totals over all sources.
  private var counts: [Name: Int] = [:]
  private var patterns: [[UInt8]: GlobPattern] = [:]

  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)

  /// Creates the instance of one reactor of `node`.
  init(_ node: NodeID, reactor: Int, now: Instant) {
    own = Source(node: node, reactor: UInt8(truncatingIfNeeded: reactor))
    number = now.nanoseconds
    heartbeatAt = now
  }

  // MARK: - Counts

  /// The number of remote subscribers of a name.
  func count(_ kind: Subscriptions.Kind, _ name: [UInt8]) -> Int {
    counts.isEmpty ? 0 : counts[Name(kind: kind, bytes: name)] ?? 0
  }

  /// The number of remote deliveries of a message.
  func count(of message: PublishedMessage) -> Int {
    let direct = count(message.kind, message.channel)
    guard message.kind == .channel else { return direct }
    return patterns.reduce(direct) { sum, pattern in
      pattern.value.matches(message.channel) ? sum + count(.pattern, pattern.key) : sum
    }
  }

  /// The nodes that have a subscriber of a message.
  func nodes(receiving message: PublishedMessage) -> [NodeID] {
    if counts.isEmpty { return [] }
    var names = [Name(kind: message.kind, bytes: message.channel)]
    for (text, pattern) in patterns
    where message.kind == .channel && pattern.matches(message.channel) {
      names.append(Name(kind: .pattern, bytes: text))
    }
    return sources.filter { _, state in names.contains { state.counts[$0] != nil } }.map(\.key.node)
  }

  var ownVersion: Version { Version(number: number, hasSubscribers: ownCount > 0) }

  /// Whether all subscriptions of a remote reactor up to a version are known. If so, they stay as after
  /// a heartbeat.
  mutating func confirm(_ version: Version, of node: NodeID, reactor: Int, now: Instant) -> Bool {
    guard version.hasSubscribers else { return true }
    let source = Source(node: node, reactor: UInt8(truncatingIfNeeded: reactor))
    guard sources[source]?.number == version.number else { return false }
    sources[source]?.heardAt = now
    return true
  }

  /// The names of a kind that have remote subscribers.
  func names(_ kind: Subscriptions.Kind) -> [[UInt8]] {
    counts.keys.filter { $0.kind == kind }.map(\.bytes)
  }

  // MARK: - Sending

  /// Records that a client of this reactor subscribes or unsubscribes, and returns the notice to
  /// broadcast.
  mutating func change(_ kind: Subscriptions.Kind, _ name: [UInt8], begins: Bool) -> [UInt8] {
    number += 1
    ownCount += begins ? 1 : -1
    if begins, ownCount == 1 {
      // The other nodes forget a reactor without subscribers, and would have to ask for a snapshot.
      var notice = head(.snapshot)
      Self.appendEntry(kind, name, 1, to: &notice)
      return notice.bytes
    }
    var notice = head(.change)
    notice.append(begins ? 1 : 0)
    notice.append(kind.rawValue)
    notice.append(contentsOf: name)
    return notice.bytes
  }

  /// Returns the heartbeat if one is due, and expires the sources that have gone silent for
  /// another reason than a long command.
  mutating func tick(now: Instant, isStalled: (NodeID) -> Bool = { _ in false }) -> [UInt8]? {
    guard now - heartbeatAt >= Self.interval else { return nil }
    heartbeatAt = now
    for (source, state) in sources
    where now - state.heardAt > Self.validity && !isStalled(source.node) {
      replace(source, nil)
    }
    return ownCount == 0 ? nil : head(.heartbeat).bytes
  }

  private func head(_ form: Form) -> Reply {
    var notice = Reply()
    for byte in [NoticeKind.subscriptions.rawValue, form.rawValue, own.reactor] {
      notice.append(byte)
    }
    notice.append(littleEndian: number)
    return notice
  }

  /// The snapshot of this reactor's subscriptions.
  private func snapshot(_ subscriptions: Subscriptions) -> [UInt8] {
    var notice = head(.snapshot)
    subscriptions.forEachOwn { Self.appendEntry($0, $1, $2, to: &notice) }
    return notice.bytes
  }

  private static func appendEntry(
    _ kind: Subscriptions.Kind, _ name: [UInt8], _ count: Int, to notice: inout Reply
  ) {
    notice.append(kind.rawValue)
    notice.append(littleEndian: UInt32(count))
    notice.append(littleEndian: UInt32(name.count))
    notice.append(contentsOf: name)
  }

  // MARK: - Receiving

  /// Handles a notice from another reactor.
  ///
  /// A request for a snapshot is answered from `subscriptions`. `send` sends a notice to one node,
  /// or for `nil` to all nodes and this node's other reactors.
  mutating func receive(
    _ notice: RawSpan, from node: NodeID, now: Instant, _ subscriptions: Subscriptions,
    send: ([UInt8], NodeID?) -> Void
  ) {
    guard notice.byteCount >= 7, let form = Form(rawValue: notice.byte(at: 1))
    else { return }
    if form == .request {
      let asked = notice.littleEndianInteger(at: 3, as: UInt32.self)
      let source = Source(node: NodeID(asked ?? 0), reactor: notice.byte(at: 2))
      if source == own { send(snapshot(subscriptions), node) }
      // All reactors of this node receive the snapshot that one of them requests.
      if node == own.node { askedAt[source] = now }
      return
    }
    // Reactors of one node know of each other's clients.
    if node == own.node { return }
    let source = Source(node: node, reactor: notice.byte(at: 2))
    guard let number = notice.littleEndianInteger(at: 3, as: UInt64.self) else { return }
    let rest = notice.extracting(11..<notice.byteCount)
    switch form {
    case .snapshot:
      replace(source, SourceState(number: number, counts: Self.counts(rest), heardAt: now))
    case .change where sources[source].map { $0.number &+ 1 == number } == true:
      sources[source]!.number = number
      sources[source]!.heardAt = now
      apply(rest, of: source)
    case .heartbeat where sources[source]?.number == number: sources[source]!.heardAt = now
    default:
      if let last = askedAt[source], now - last < Self.interval / 2 { return }
      askedAt[source] = now
      var request = Reply()
      for byte in [NoticeKind.subscriptions.rawValue, Form.request.rawValue, source.reactor] {
        request.append(byte)
      }
      request.append(littleEndian: node.rawValue)
      send(request.bytes, nil)
    }
  }

  /// Applies a change, given from its `begins` byte on.
  private mutating func apply(_ change: RawSpan, of source: Source) {
    guard change.byteCount >= 2, let kind = Subscriptions.Kind(rawValue: change.byte(at: 1)) else {
      return
    }
    let name = Name(
      kind: kind, bytes: [UInt8](copying: change.extracting(2..<change.byteCount)))
    let step = change.byte(at: 0) == 1 ? 1 : -1
    let count = sources[source]!.counts[name, default: 0] + step
    sources[source]!.counts[name] = count > 0 ? count : nil
    add(step, to: name)
  }

  private static func counts(_ list: RawSpan) -> [Name: Int] {
    var counts: [Name: Int] = [:]
    var offset = 0
    while let count = list.littleEndianInteger(at: offset + 1, as: UInt32.self),
      let length = list.littleEndianInteger(at: offset + 5, as: UInt32.self),
      let kind = Subscriptions.Kind(rawValue: list.byte(at: offset)),
      Int(length) <= list.byteCount - offset - 9
    {
      let end = offset + 9 + Int(length)
      let name = Name(kind: kind, bytes: [UInt8](copying: list.extracting(offset + 9..<end)))
      counts[name] = Int(count)
      offset = end
    }
    return counts
  }

  /// Replaces the subscriptions of a source; `nil` removes them.
  private mutating func replace(_ source: Source, _ state: SourceState?) {
    for (name, count) in sources[source]?.counts ?? [:] { add(-count, to: name) }
    sources[source] = state
    if state == nil { askedAt[source] = nil }
    for (name, count) in state?.counts ?? [:] { add(count, to: name) }
  }

  private mutating func add(_ count: Int, to name: Name) {
    let sum = counts[name, default: 0] + count
    counts[name] = sum > 0 ? sum : nil
    journal?.note(name.kind, name.bytes)
    guard name.kind == .pattern else { return }
    if sum <= 0 {
      patterns[name.bytes] = nil
    } else if patterns[name.bytes] == nil {
      patterns[name.bytes] = GlobPattern(name.bytes)
    }
  }
}

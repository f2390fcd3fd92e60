import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// How many clients listen to what through other nodes.
///
/// Messages get to them without that, as every node hears of each. But PUBLISH and PUBSUB say how many there are,
/// and some applications wait for as many answers.
///
/// Every reactor tells all nodes when one of its clients begins or stops to listen, and numbers what it tells. As
/// long as somebody listens, it repeats the last number once a second; who has missed something asks for all, and
/// is told that alone, for it may be hundreds of thousands of names:
///
/// ```
/// | mark u8 | 0 | reactor u8 | number u64 | begins u8 | kind u8 | name |                  a change
/// | mark u8 | 1 | reactor u8 | number u64 |                                               the last number
/// | mark u8 | 2 | reactor u8 | number u64 | { kind u8, clients u32, length u32, name } … | all there is
/// | mark u8 | 3 | reactor u8 | node u32 |                                                 asks one for that
/// ```
struct RemoteSubscriptions {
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

  /// What a reactor has told.
  private struct Account {
    var number: UInt64
    var counts: [Name: Int]
    var heardAt: Instant
  }

  private enum Form: UInt8 {
    case change, number, all, question
  }

  private let own: Source
  /// Of what was told last. It begins with the time, so that a node that is started again repeats none.
  private var number: UInt64
  /// How often clients of this reactor listen to something.
  private var ownCount = 0
  private var repeatedAt: Instant

  private var accounts: [Source: Account] = [:]
  private var askedAt: [Source: Instant] = [:]
  /// Of all accounts together.
  private var counts: [Name: Int] = [:]
  private var patterns: [[UInt8]: GlobPattern] = [:]

  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)

  /// Made on the reactor `reactor` of `node`.
  init(_ node: NodeID, reactor: Int, now: Instant) {
    own = Source(node: node, reactor: UInt8(truncatingIfNeeded: reactor))
    number = now.nanoseconds
    repeatedAt = now
  }

  // MARK: Who listens elsewhere

  /// How many clients listen to a name.
  func count(_ kind: Subscriptions.Kind, _ name: [UInt8]) -> Int {
    counts.isEmpty ? 0 : counts[Name(kind: kind, bytes: name)] ?? 0
  }

  /// How many times a message is delivered.
  func count(of message: PublishedMessage) -> Int {
    let direct = count(message.kind, message.channel)
    guard message.kind == .channel else { return direct }
    return patterns.reduce(direct) { sum, pattern in
      pattern.value.matches(message.channel) ? sum + count(.pattern, pattern.key) : sum
    }
  }

  /// The names of a kind that have listeners.
  func names(_ kind: Subscriptions.Kind) -> [[UInt8]] {
    counts.keys.filter { $0.kind == kind }.map(\.bytes)
  }

  // MARK: Telling

  /// Notes that a client of this reactor begins or stops to listen; returns what the others are to be told.
  mutating func change(_ kind: Subscriptions.Kind, _ name: [UInt8], begins: Bool) -> [UInt8] {
    number += 1
    ownCount += begins ? 1 : -1
    var notice = head(.change)
    notice.append(begins ? 1 : 0)
    notice.append(kind.rawValue)
    notice.append(contentsOf: name)
    return notice.bytes
  }

  /// What the others are to be told now, if anything. Forgets those that have said nothing for long.
  mutating func tick(now: Instant) -> [UInt8]? {
    guard now - repeatedAt >= Self.interval else { return nil }
    repeatedAt = now
    for (source, account) in accounts where now - account.heardAt > Self.validity {
      settle(source, nil)
    }
    return ownCount == 0 ? nil : head(.number).bytes
  }

  private func head(_ form: Form) -> Reply {
    var notice = Reply()
    for byte in [NoticeKind.subscriptions.rawValue, form.rawValue, own.reactor] {
      notice.append(byte)
    }
    notice.append(littleEndian: number)
    return notice
  }

  /// All that clients of this reactor listen to.
  private func all(_ subscriptions: Subscriptions) -> [UInt8] {
    var notice = head(.all)
    subscriptions.forEachOwn { kind, name, count in
      notice.append(kind.rawValue)
      notice.append(littleEndian: UInt32(count))
      notice.append(littleEndian: UInt32(name.count))
      notice.append(contentsOf: name)
    }
    return notice.bytes
  }

  // MARK: Hearing

  /// Takes in what another reactor told.
  ///
  /// - Parameters:
  ///   - subscriptions: of this reactor, for those who ask.
  ///   - tell: tells a node something in turn; `nil` is all, and this node's other reactors.
  mutating func receive(
    _ notice: RawSpan, from node: NodeID, now: Instant, _ subscriptions: Subscriptions,
    tell: ([UInt8], NodeID?) -> Void
  ) {
    guard notice.byteCount >= 7, let form = Form(rawValue: notice.byte(at: 1))
    else { return }
    if form == .question {
      let asked = notice.littleEndianInteger(at: 3, as: UInt32.self)
      let source = Source(node: NodeID(asked ?? 0), reactor: notice.byte(at: 2))
      if source == own { tell(all(subscriptions), node) }
      // What another reactor of this node asks for, all of them get.
      if node == own.node { askedAt[source] = now }
      return
    }
    // Reactors of one node know of each other's clients.
    if node == own.node { return }
    let source = Source(node: node, reactor: notice.byte(at: 2))
    guard let number = notice.littleEndianInteger(at: 3, as: UInt64.self) else { return }
    let rest = notice.extracting(11..<notice.byteCount)
    switch form {
    case .all: settle(source, Account(number: number, counts: Self.counts(rest), heardAt: now))
    case .change where accounts[source].map { $0.number &+ 1 == number } == true:
      accounts[source]!.number = number
      accounts[source]!.heardAt = now
      take(rest, of: source)
    case .number where accounts[source]?.number == number: accounts[source]!.heardAt = now
    default:
      if let last = askedAt[source], now - last < Self.interval / 2 { return }
      askedAt[source] = now
      var question = Reply()
      for byte in [NoticeKind.subscriptions.rawValue, Form.question.rawValue, source.reactor] {
        question.append(byte)
      }
      question.append(littleEndian: node.rawValue)
      tell(question.bytes, nil)
    }
  }

  /// Takes in a change, from its `begins` on.
  private mutating func take(_ change: RawSpan, of source: Source) {
    guard change.byteCount >= 2, let kind = Subscriptions.Kind(rawValue: change.byte(at: 1)) else {
      return
    }
    let name = Name(
      kind: kind, bytes: [UInt8](copying: change.extracting(2..<change.byteCount)))
    let step = change.byte(at: 0) == 1 ? 1 : -1
    let count = accounts[source]!.counts[name, default: 0] + step
    accounts[source]!.counts[name] = count > 0 ? count : nil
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

  /// Puts an account in the place of what the source told before; `nil` is none.
  private mutating func settle(_ source: Source, _ account: Account?) {
    for (name, count) in accounts[source]?.counts ?? [:] { add(-count, to: name) }
    accounts[source] = account
    if account == nil { askedAt[source] = nil }
    for (name, count) in account?.counts ?? [:] { add(count, to: name) }
  }

  private mutating func add(_ count: Int, to name: Name) {
    let sum = counts[name, default: 0] + count
    counts[name] = sum > 0 ? sum : nil
    guard name.kind == .pattern else { return }
    if sum <= 0 {
      patterns[name.bytes] = nil
    } else if patterns[name.bytes] == nil {
      patterns[name.bytes] = GlobPattern(name.bytes)
    }
  }
}

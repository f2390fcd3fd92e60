internal import DequeModule

/// The client's view of one shard: its slots, its leader, and the client's session with it.
///
/// Isolated to its client's actor.
final class ShardView {
  let slots: ClosedRange<Int>
  var leader: NodeAddress { didSet { if leader != oldValue { link = nil } } }
  /// The connection to the leader, cached because a look-up by address hashes a string.
  var link: NodeLink?

  /// The session ID, once the shard has assigned one.
  private(set) var session: UInt64?
  var isOpening = false
  /// Calls that wait for the session, or for room in its window.
  var waiting: Deque<Call> = []
  /// The sequence number of the session's first command.
  private var first: UInt64 = 1
  /// Every sequence number below this one has completed or was abandoned.
  private(set) var floor: UInt64 = 1
  /// For each assigned sequence number from `floor` on, whether it has completed.
  private var window: Deque<Bool> = []

  /// The maximum number of unacknowledged commands in a session: half of what a shard allows.
  static let windowMax: UInt64 = 512

  init(slots: ClosedRange<Int>, leader: NodeAddress) {
    self.slots = slots
    self.leader = leader
  }

  /// Whether the session can take another command.
  var hasRoom: Bool { session != nil && window.count < Self.windowMax }

  func begin(_ session: UInt64) {
    self.session = session
    isOpening = false
    // A random start keeps other clients from guessing this session's sequence numbers.
    first = .random(in: 1..<1 << 62)
    floor = first
    window = []
  }

  /// Forgets a session that the shard has expired.
  func lose(_ session: UInt64) {
    if self.session == session { self.session = nil }
  }

  /// Assigns the next sequence number.
  func number() -> SessionNumber? {
    guard hasRoom, let session else { return nil }
    let next = floor + UInt64(window.count)
    window.append(false)
    return SessionNumber(shard: self, session: session, first: first, sequence: next)
  }

  /// Marks a command as completed or abandoned.
  func complete(_ number: SessionNumber) {
    guard number.first == first, number.sequence >= floor else { return }
    window[Int(number.sequence - floor)] = true
    while window.first == true {
      window.removeFirst()
      floor += 1
    }
  }
}

/// The client address of a node.
struct NodeAddress: Hashable, CustomStringConvertible {
  var host: String
  var port: Int

  var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

  init(host: String, port: Int) {
    self.host = host
    self.port = port
  }

  /// Reads a node of a reply to CLUSTER SLOTS; `nil` if it is malformed.
  init?(slotsEntry: StoreReply) {
    guard let fields = slotsEntry.array, fields.count >= 2, let host = fields[0].string,
      let port = fields[1].integer
    else { return nil }
    self.init(host: host, port: port)
  }

  /// Parses `host:port`; `nil` for anything else.
  init?(_ text: Substring) {
    guard let colon = text.lastIndex(of: ":"), let port = Int(text[text.index(after: colon)...]),
      (1...65_535).contains(port)
    else { return nil }
    var host = text[..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
    guard !host.isEmpty else { return nil }
    self.init(host: String(host), port: port)
  }
}

/// The slot map: which shard owns each hash slot, as reported by the nodes.
struct Topology {
  private(set) var shards: [ShardView] = []
  /// The index into `shards` for each slot.
  private var owners: [Int32] = []
  private(set) var nodes: [NodeAddress] = []

  func shard(of slot: Int) -> ShardView? {
    guard owners.indices.contains(slot), owners[slot] >= 0 else { return nil }
    return shards[Int(owners[slot])]
  }

  /// The position in `shards` of a slot's shard; -1 if that is unknown.
  func shardIndex(of slot: Int) -> Int { slot < owners.count ? Int(owners[slot]) : -1 }

  /// Applies a reply to CLUSTER SLOTS. Unchanged shards keep their sessions. Returns false if the
  /// reply is malformed.
  mutating func update(_ reply: StoreReply) -> Bool {
    guard let ranges = reply.array, !ranges.isEmpty else { return false }
    var updated: [ShardView] = []
    for range in ranges {
      guard let fields = range.array, fields.count >= 3, let first = fields[0].integer,
        let last = fields[1].integer, first >= 0, first <= last, last < KeySlot.count,
        let address = NodeAddress(slotsEntry: fields[2])
      else { return false }
      if let known = shard(of: first), known.slots == first...last {
        known.leader = address
        updated.append(known)
      } else {
        updated.append(ShardView(slots: first...last, leader: address))
      }
      // The replicas too: if one node leads all shards and fails, only they can name its successor.
      for node in fields[2...].compactMap(NodeAddress.init(slotsEntry:)) { learn(node) }
    }
    shards = updated
    owners = [Int32](repeating: -1, count: KeySlot.count)
    for (index, shard) in shards.enumerated() {
      for slot in shard.slots { owners[slot] = Int32(index) }
    }
    return true
  }

  /// Adds a node to the known nodes.
  mutating func learn(_ node: NodeAddress) {
    if !nodes.contains(node) { nodes.append(node) }
  }
}

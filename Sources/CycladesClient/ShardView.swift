internal import DequeModule

/// The client's view of one shard: its slots, its leader, and the client's session with it.
///
/// Isolated to its client's actor.
final class ShardView {
  let slots: ClosedRange<Int>
  var leader: NodeAddress

  /// The session ID, once the shard has assigned one.
  private(set) var session: UInt64?
  var isOpening = false
  /// Calls that wait for the session, or for room in its window.
  var waiting: Deque<Call> = []
  /// The sequence numbers of the session's first command and of its next one.
  private var (first, next): (UInt64, UInt64) = (1, 1)
  /// The sequence numbers that have no reply yet, in ascending order.
  private var outstanding: [UInt64] = []

  /// The maximum number of unacknowledged commands in a session: half of what a shard allows.
  static let windowMax: UInt64 = 512

  init(slots: ClosedRange<Int>, leader: NodeAddress) {
    self.slots = slots
    self.leader = leader
  }

  /// Every sequence number below this one has completed or was abandoned.
  var floor: UInt64 { outstanding.first ?? next }

  /// Whether the session can take another command.
  var hasRoom: Bool { session != nil && next - floor < Self.windowMax }

  func begin(_ session: UInt64) {
    self.session = session
    isOpening = false
    // A random start keeps other clients from guessing this session's sequence numbers.
    first = .random(in: 1..<1 << 62)
    next = first
    outstanding = []
  }

  /// Forgets a session that the shard has expired.
  func lose(_ session: UInt64) {
    if self.session == session { self.session = nil }
  }

  /// Assigns the next sequence number.
  func number() -> SessionNumber? {
    guard hasRoom, let session else { return nil }
    defer { next += 1 }
    outstanding.append(next)
    return SessionNumber(shard: self, session: session, first: first, sequence: next)
  }

  /// Marks a command as completed or abandoned.
  func complete(_ number: SessionNumber) {
    guard number.session == session else { return }
    if let index = outstanding.firstIndex(of: number.sequence) { outstanding.remove(at: index) }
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

  /// Applies a reply to CLUSTER SLOTS. Unchanged shards keep their sessions. Returns false if the
  /// reply is malformed.
  mutating func update(_ reply: StoreReply) -> Bool {
    guard let ranges = reply.array, !ranges.isEmpty else { return false }
    var updated: [ShardView] = []
    for range in ranges {
      guard let fields = range.array, fields.count >= 3, let first = fields[0].integer,
        let last = fields[1].integer, first >= 0, first <= last, last < KeySlot.count,
        let node = fields[2].array, node.count >= 2, let host = node[0].string,
        let port = node[1].integer
      else { return false }
      let address = NodeAddress(host: host, port: port)
      if let known = shard(of: first), known.slots == first...last {
        known.leader = address
        updated.append(known)
      } else {
        updated.append(ShardView(slots: first...last, leader: address))
      }
      if !nodes.contains(address) { nodes.append(address) }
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

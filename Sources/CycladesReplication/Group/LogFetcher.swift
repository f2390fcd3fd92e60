import CycladesPaxos
internal import DequeModule

/// Reads ahead of a replica that catches up from a peer's log.
///
/// The core asks for one batch of entries at a time, which on a long link would be one per round trip.
/// So a request carries a credit, for which the peer sends several. The credit follows the link's speed,
/// and the core's further requests are answered from here. Times are in nanoseconds.
struct LogFetcher {
  enum Action: Equatable {
    /// Send the request, with a credit of so many bytes.
    case send(credit: Int)
    /// The entries are here.
    case replay
    /// They are on their way.
    case wait
  }

  private struct Request {
    var source: NodeID
    var from: Slot
    var credit: Int
    var sentAt: UInt64
    /// When the last answer arrived, which announced another.
    var continuedAt: UInt64?
    var receivedBytes = 0
  }

  /// The intended duration of a request.
  private let timeout: UInt64
  private var request: Request?
  private var credit = 0
  /// The time to the first answer of the last request.
  private var latency: UInt64 = 0
  /// Consecutive decided entries.
  private var entries: Deque<Entry> = []
  private var byteCount = 0
  private var sender = (node: NodeID(0), incarnation: UInt64(0))
  private var usedAt: UInt64?

  /// The core applies a batch in one go, and holds no more entries ahead of the disk.
  private static let batchBytesMax = 256 << 10
  private static let batchCountMax = 4 * GroupConfiguration.window
  private static let idleTimeout: UInt64 = 15_000_000_000

  init(timeout: UInt64) { self.timeout = timeout }

  /// The bytes that are here or requested.
  var reservedBytes: Int { byteCount + (request?.credit ?? 0) }

  /// Decides about the core's request for the entries from a slot on.
  ///
  /// - Parameter isOverdue: Takes a source, the time of a request and how long an idle source may take.
  mutating func fetch(
    from slot: Slot, of peer: NodeID, now: UInt64, creditMax: () -> Int,
    isOverdue: (NodeID, UInt64, UInt64) -> Bool
  ) -> Action {
    usedAt = now
    keep(from: slot)
    if !entries.isEmpty { return .replay }
    if let request, request.continuedAt != nil || request.from == slot {
      let quietMax = request.continuedAt == nil ? min(2 * latency, timeout) : timeout
      guard isOverdue(request.source, request.continuedAt ?? request.sentAt, quietMax) else {
        return .wait
      }
      // The first answer may yet arrive, and the second would be wasted.
      credit = 0
    }
    let granted = credit == 0 ? 0 : min(credit, creditMax())
    request = Request(source: peer, from: slot, credit: granted, sentAt: now)
    return .send(credit: granted)
  }

  /// Records the header of a `learn`. Returns when its request was sent; `nil` if it answers none.
  @discardableResult
  mutating func noteAnswer(_ header: WireHeader, from peer: NodeID, now: UInt64) -> UInt64? {
    guard var request, request.source == peer, header.slot >= request.from else { return nil }
    usedAt = now
    if request.continuedAt == nil { latency = now - request.sentAt }
    request.continuedAt = now
    request.receivedBytes += header.bodyByteCount
    self.request = header.flags == Frames.hasSuccessor ? request : nil
    let elapsed = max(now - request.sentAt, timeout / 4)
    credit = Int(Double(request.receivedBytes) * Double(timeout) / Double(elapsed))
    return request.sentAt
  }

  /// The peer has answered with a snapshot.
  mutating func endRequest(to peer: NodeID) {
    if request?.source == peer { request = nil }
  }

  /// Keeps the entries that continue what the replica has. Returns whether the core lacked the next one.
  mutating func append(
    _ arrived: [Entry], after commit: Slot, from peer: NodeID, incarnation: UInt64, now: UInt64
  ) -> Bool {
    usedAt = now
    keep(from: commit + 1)
    let wasEmpty = entries.isEmpty
    sender = (peer, incarnation)
    for entry in arrived where entry.slot == commit + 1 + Slot(entries.count) {
      entries.append(entry)
      byteCount += entry.payload.byteCount
    }
    return wasEmpty
  }

  /// The next entries for the core, as if their peer had just sent them.
  mutating func batch(after commit: Slot) -> Event? {
    keep(from: commit + 1)
    var batch: [Entry] = []
    var bytes = 0
    for entry in entries.prefix(Self.batchCountMax) where bytes < Self.batchBytesMax {
      batch.append(entry)
      bytes += entry.payload.byteCount
    }
    if batch.isEmpty { return nil }
    return .received(.learn(batch), from: sender.node, incarnation: sender.incarnation)
  }

  /// Frees what the replica has, and everything once it has stopped asking.
  mutating func tick(commit: Slot, now: UInt64) {
    guard let usedAt else { return }
    keep(from: commit + 1)
    if let request, request.continuedAt == nil, commit >= request.from { self.request = nil }
    if now > usedAt + Self.idleTimeout { self = LogFetcher(timeout: timeout) }
  }

  /// Drops the entries before a slot, and all if that one is not among them.
  private mutating func keep(from slot: Slot) {
    while let first = entries.first, first.slot != slot {
      byteCount -= first.payload.byteCount
      entries.removeFirst()
    }
  }
}

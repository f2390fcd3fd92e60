import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Lets a publisher skip the nodes without a subscriber of a message, although no confirmed subscription
/// may miss one.
///
/// A node that publishes much asks each peer for a lease. The peer's reactors answer with the number of
/// their last change of subscriptions, and the lease holds if `RemoteSubscriptions` has all of those. A
/// reactor confirms a later subscription only once each holder has checked its number again, in the round
/// of the ``PeerBarrier``, or that lease has expired. Release 0.4.0 grants none, and gets every message.
///
/// ```
/// a request           | node u32 |
/// its answer          | reactors u8 | has subscribers u8 | number u64 |
/// a barrier's round   | node u32 | reactor u8 | has subscribers u8 | number u64 |
/// ```
final class SubscriberLeases: PeerBarrier.Grantor {
  /// The subscriptions that this reactor knows of.
  protocol Table: AnyObject {
    var ownVersion: RemoteSubscriptions.Version { get }
    /// Whether all changes of a remote reactor up to a version have arrived.
    func confirm(_ version: RemoteSubscriptions.Version, of node: NodeID, reactor: Int) -> Bool
  }

  private struct Lease {
    var expiry = Instant(nanoseconds: 0)
    /// When the request in flight was sent; `nil` also once its answer has become outdated.
    var askedAt: Instant?
  }

  private let cluster: ClusterView
  private let queries: ClusterQueries
  private unowned let table: any Table
  private var held: [NodeID: Lease] = [:]
  private var granted: [NodeID: Instant] = [:]
  /// What was published since `countedSince`.
  private var publishedBytes = 0
  private var countedSince = Instant(nanoseconds: 0)
  private var renewAt = Instant(nanoseconds: 0)

  /// Shorter than the barrier's timeout, so that a node which answers late holds no lease any more.
  private static let duration = Duration.milliseconds(400)
  /// The grantor waits this much longer, because clocks run at different rates.
  private static let margin = Duration.milliseconds(50)
  /// Less traffic in the time of a lease costs less than asking for it.
  private static let publishedBytesMin = 16 << 10

  init(_ cluster: ClusterView, queries: ClusterQueries, table: any Table) {
    self.cluster = cluster
    self.queries = queries
    self.table = table
    queries.respond(to: .subscriberLease) { [weak self] in self?.grant($0) ?? [] }
    queries.respond(to: .barrier) { [weak self] in
      self?.recheck($0)
      return []
    }
  }

  // MARK: Publishing

  /// Whether all of a node's confirmed subscriptions are known here.
  func holds(for node: NodeID, at now: Instant) -> Bool {
    !held.isEmpty && held[node].map { now < $0.expiry } ?? false
  }

  /// Counts a message, and renews the leases while there are many.
  func notePublished(byteCount: Int, at now: Instant) {
    if now - countedSince > Self.duration {
      countedSince = now
      publishedBytes = 0
    }
    publishedBytes += WireHeader.byteCount + byteCount
    guard publishedBytes >= Self.publishedBytesMin, now >= renewAt else { return }
    renewAt = now + Self.duration / 2
    held = held.filter { now < $1.expiry || $1.askedAt != nil }
    for peer in queries.peers where held[peer]?.askedAt == nil { ask(peer, at: now) }
  }

  private func ask(_ peer: NodeID, at time: Instant) {
    held[peer, default: Lease()].askedAt = time
    var question = Reply()
    question.append(littleEndian: cluster.id.rawValue)
    let timeout = ClusterQueries.Timeout(duration: Self.duration, outlastsStalls: false)
    queries.ask([peer], .subscriberLease, question.bytes, timeout: timeout) { [weak self] answers in
      guard let self, held[peer]?.askedAt == time else { return }
      let isGranted = !answers.isEmpty && answers.allSatisfy { isKnown($0, among: answers.count) }
      held[peer] = isGranted ? Lease(expiry: time + Self.duration) : nil
    }
  }

  private func isKnown(_ answer: ClusterQueries.Answer, among count: Int) -> Bool {
    let record = answer.records.first ?? []
    var input = ByteReader(record.rawSpan)
    guard input.read(UInt8.self).map(Int.init) == count, let version = input.readVersion() else {
      return false
    }
    return table.confirm(version, of: answer.node, reactor: answer.reactor)
  }

  /// Gives up the lease of a node if one of its changes has not arrived.
  private func recheck(_ question: [UInt8]) {
    var input = ByteReader(question.rawSpan)
    guard let node = input.read(UInt32.self), let reactor = input.read(UInt8.self),
      let version = input.readVersion(), held[NodeID(node)] != nil,
      !table.confirm(version, of: NodeID(node), reactor: Int(reactor))
    else { return }
    held[NodeID(node)] = nil
  }

  // MARK: Granting

  var grants: [NodeID: Instant] { granted.filter { $0.value > cluster.reactor.now } }

  var question: [UInt8] {
    var output = Reply()
    output.append(littleEndian: cluster.id.rawValue)
    output.append(UInt8(cluster.share.index))
    output.append(version: table.ownVersion)
    return output.bytes
  }

  private func grant(_ question: [UInt8]) -> [[UInt8]] {
    guard let node = question.rawSpan.littleEndianInteger(as: UInt32.self) else { return [] }
    granted = grants
    granted[NodeID(node)] = cluster.reactor.clock + Self.duration + Self.margin
    var output = Reply()
    output.append(UInt8(cluster.share.count))
    output.append(version: table.ownVersion)
    return [output.bytes]
  }
}

extension Reply {
  fileprivate mutating func append(version: RemoteSubscriptions.Version) {
    append(UInt8(version.hasSubscribers ? 1 : 0))
    append(littleEndian: version.number)
  }
}

extension ByteReader {
  @_lifetime(self: copy self)
  fileprivate mutating func readVersion() -> RemoteSubscriptions.Version? {
    guard let flag = read(UInt8.self), let number = read(UInt64.self) else { return nil }
    return RemoteSubscriptions.Version(number: number, hasSubscribers: flag != 0)
  }
}

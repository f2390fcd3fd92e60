import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The notice by which a shard's leader tells a reactor to make attempts for its waiters.
///
/// ```
/// | NoticeKind u8 | group u32 | reactor u8 | { waiter u64 | key u32, if granted } ... |
/// ```
struct TurnNotice: Sendable {
  let group: UInt32
  let reactor: UInt8
  /// Empty if the reactor's waiters may have been dropped.
  var waiters: [(number: UInt64, grantedKey: UInt32?)] = []

  init(group: UInt32, reactor: UInt8) {
    self.group = group
    self.reactor = reactor
  }

  /// Decodes a notice; `nil` if it is malformed.
  init?(_ notice: RawSpan) {
    var reader = ByteReader(notice, at: 1)
    guard let group = reader.read(UInt32.self), let reactor = reader.read(UInt8.self) else {
      return nil
    }
    self.init(group: group, reactor: reactor)
    while let waiter = reader.read(UInt64.self) {
      let key = NoticeKind(of: notice) == .grantedTurn ? reader.read(UInt32.self) : nil
      waiters.append((waiter, key == .max ? nil : key))
    }
  }

  var bytes: [UInt8] {
    var notice = Reply()
    let hasGrants = waiters.contains { $0.grantedKey != nil }
    notice.append((hasGrants ? NoticeKind.grantedTurn : .turn).rawValue)
    notice.append(littleEndian: group)
    notice.append(reactor)
    for (number, key) in waiters {
      notice.append(littleEndian: number)
      if hasGrants { notice.append(littleEndian: key ?? .max) }
    }
    return notice.bytes
  }
}

/// The leader's side of the queues of blocked clients: announces whose turn it is, and drops the
/// waiters of a reactor that does not respond, so that the next ones are served.
///
/// A wrong drop costs only fairness, because the waiters rejoin with their tickets
/// (``QueuedPops``). It also repairs the loss of a notice.
final class WaitTurns {
  /// Delivers a notice to a reactor of this node.
  var deliverLocally: ((TurnNotice) -> Void)?

  private let cluster: ClusterView
  private let signal = KeyEvents.Signal()
  /// The announced turns of each group, with their age in ticks. Ticks, unlike time, do not pass
  /// while this reactor is stalled.
  private var pending: [UInt32: [WaitTurn: Int]] = [:]
  private var isTickScheduled = false
  /// The shards that this reactor leads.
  private var led: Set<UInt32> = []
  private var sweptAt: Instant?

  private static let tickInterval = Duration.milliseconds(50)
  private static let sweepInterval = Duration.milliseconds(100)
  /// For how many ticks a connected node may ignore a turn.
  private static let timeoutTicks = 10

  init(_ cluster: ClusterView) { self.cluster = cluster }

  /// Whether keys with waiters have changed since `announce`.
  var hasNews: Bool { !signal.shards.isEmpty }

  func leadershipChanged(_ group: UInt32) {
    pending[group] = nil
    let shard = cluster.host.shard(group)
    let leads = shard != nil && cluster.host.leader(of: group) == cluster.id
    if leads { led.insert(group) } else { led.remove(group) }
    shard?.signalTurns(leads ? signal : nil, of: group)
  }

  /// Has idle shards expire their keys in time while a consumer group waits for a stream.
  func expireStreams() {
    let (host, now) = (cluster.host, cluster.reactor.now)
    guard sweptAt.map({ now - $0 >= Self.sweepInterval }) ?? true else { return }
    sweptAt = now
    let due = led.filter { group in
      guard let shard = host.shard(group), shard.hasQueuedStreamReaders else { return false }
      return shard.nextDeadline ?? .max <= host.time
    }
    for group in due.sorted() { host.read(group, .ignored, RawSpan()) }
  }

  /// Announces the new turns, with one notice per shard and reactor.
  func announce() {
    guard hasNews else { return }
    for group in signal.take() {
      var notices: [(origin: WaitOrigin, notice: TurnNotice)] = []
      for turn in cluster.host.shard(group)?.takeTurns() ?? [] where pending[group]?[turn] == nil {
        pending[group, default: [:]][turn] = 0
        let index = notices.firstIndex { $0.origin == turn.origin } ?? notices.count
        if index == notices.count {
          notices.append((turn.origin, TurnNotice(group: group, reactor: turn.origin.reactor)))
        }
        notices[index].notice.waiters.append((turn.waiter, turn.grantedKey))
      }
      for (origin, notice) in notices { send(notice, to: origin) }
    }
    scheduleTick()
  }

  private func send(_ notice: TurnNotice, to origin: WaitOrigin) {
    let node = NodeID(origin.node)
    if node == cluster.id { return deliverLocally?(notice) ?? () }
    cluster.host.notify(notice.bytes.rawSpan, to: node)
  }

  private func scheduleTick() {
    guard !pending.isEmpty, !isTickScheduled else { return }
    isTickScheduled = true
    cluster.reactor.schedule(after: Self.tickInterval) { [weak self] in self?.tick() }
  }

  private func tick() {
    isTickScheduled = false
    let connected = cluster.host.connectedPeers + [cluster.id]
    for group in pending.keys.sorted() {
      let shard = cluster.host.shard(group)
      let turns = pending[group]!.filter { shard?.isPending($0.key) == true }.mapValues { $0 + 1 }
      let overdue = turns.filter { turn, age in
        !connected.contains(NodeID(turn.origin.node)) && age == 1 || age % Self.timeoutTicks == 0
      }
      pending[group] = turns.isEmpty ? nil : turns
      var dropped: Set<WaitOrigin> = []
      for turn in overdue.keys.sorted(by: Self.precedes) where dropped.insert(turn.origin).inserted
      {
        drop(turn, of: group)
      }
    }
    scheduleTick()
  }

  private static func precedes(_ a: WaitTurn, _ b: WaitTurn) -> Bool {
    (a.origin.incarnation, a.waiter) < (b.origin.incarnation, b.waiter)
  }

  private func drop(_ turn: WaitTurn, of group: UInt32) {
    let request = WaitRequest(.drop, turn.origin, waiter: turn.waiter, number: turn.attemptCount)
    cluster.write(request.packed(), to: group) { [weak self] outcome, _ in
      guard outcome == .done else { return }
      // If the waiter rejoins before the next tick, its turn must be announced anew.
      self?.pending[group]?[turn] = nil
      self?.send(TurnNotice(group: group, reactor: turn.origin.reactor), to: turn.origin)
    }
  }
}

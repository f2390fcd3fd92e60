import CycladesPaxos
import CycladesRing
import CycladesReplication
import CycladesTransport

/// Keeps WATCH on a hot key from starving the clients that are far from its leader.
///
/// A client whose EXEC has failed several times in a row reserves its keys at all nodes, which hold
/// back the WATCH of others until it has committed. A lost notice costs only fairness.
///
/// ```
/// | NoticeKind u8 | client u64 | since u64 | milliseconds u64, or 0 to release | key hash u64 ... |
/// ```
final class WatchReservations: Feature {
  /// A client's failures since its last commit.
  private struct Streak {
    /// The cluster time of the first. The earliest goes first.
    let since: UInt64
    var count = 0
    var watchedAt: Instant?
    var lastDuration = Duration.zero
    var keys: Set<UInt64> = []
  }

  private struct Reservation {
    let since: UInt64
    let keys: Set<UInt64>
    let timer: Timer
  }

  private let cluster: ClusterView
  private var streaks = ConnectionTable<Streak>()
  /// By client ID.
  private var reservations: [UInt64: Reservation] = [:]
  private var waiting: [(isHeldBack: () -> Bool, resume: () -> Void)] = []

  private static let failuresMin = 4
  private static let keysMax = 64
  /// A reservation lasts for a few of its client's attempts, within these bounds.
  private static let lifetimes = Duration.milliseconds(50)...Duration.seconds(1)

  init(_ cluster: ClusterView) { self.cluster = cluster }

  /// Pauses a WATCH while another client has reserved one of its keys. Returns whether it paused.
  ///
  /// - Parameter isFirst: whether the client watches nothing yet. Otherwise waiting would make it fail.
  func pauses(_ client: ClientConnection, watching names: [[UInt8]], isFirst: Bool) -> Bool {
    var streak = streaks[client.connection]
    if reservations.isEmpty, streak == nil { return client.pausesForLookup(unless: true) { _ in } }
    let keys = Set(names.prefix(Self.keysMax).map { Ring.position(of: $0.rawSpan) })
    if isFirst {
      streak?.keys = []
      streak?.watchedAt = cluster.reactor.now
    }
    if streak?.keys.count ?? 0 < Self.keysMax { streak?.keys.formUnion(keys) }
    if let streak {
      streaks.insert(streak, for: client.connection)
      if streak.count >= Self.failuresMin {
        announce(
          streak, of: client,
          for: min(
            max(streak.lastDuration * 4, Self.lifetimes.lowerBound), Self.lifetimes.upperBound))
      }
    }
    let (rank, deadline) = (
      (streak?.since ?? cluster.time, client.id), cluster.reactor.now + Self.lifetimes.upperBound
    )
    let isHeldBack = { [unowned self] in
      cluster.reactor.now < deadline
        && reservations.contains { ($1.since, $0) < rank && !$1.keys.isDisjoint(with: keys) }
    }
    return client.pausesForLookup(unless: !isFirst || !isHeldBack()) {
      waiting.append((isHeldBack, $0))
    }
  }

  /// Records how a client's watch has ended.
  func ended(for client: ClientConnection, hasFailed: Bool) {
    guard hasFailed else {
      if let streak = streaks.remove(client.connection), streak.count >= Self.failuresMin {
        announce(streak, of: client, for: .zero)
      }
      return
    }
    var streak = streaks[client.connection] ?? Streak(since: cluster.time)
    streak.count += 1
    streak.lastDuration = streak.watchedAt.map { cluster.reactor.now - $0 } ?? .zero
    streaks.insert(streak, for: client.connection)
  }

  private func announce(_ streak: Streak, of client: ClientConnection, for lifetime: Duration) {
    var notice = Reply()
    notice.append(NoticeKind.watchReservation.rawValue)
    for number in [client.id, streak.since, UInt64(lifetime / .milliseconds(1))]
      + streak.keys.sorted()
    { notice.append(littleEndian: number) }
    let bytes = notice.bytes
    cluster.host.notify(bytes.rawSpan)
    receive(bytes.rawSpan, from: cluster.id)
  }

  private func replace(_ client: UInt64, with reservation: Reservation?) {
    if let old = exchange(&reservations[client], with: reservation) {
      cluster.reactor.cancel(old.timer)
    }
    for waiter in exchange(&waiting, with: []) {
      if waiter.isHeldBack() {
        waiting.append(waiter)
      } else {
        cluster.reactor.schedule(after: .zero, waiter.resume)
      }
    }
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.watchReservation] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    var reader = ByteReader(notice, at: 1)
    var numbers: [UInt64] = []
    while let number = reader.read(UInt64.self) { numbers.append(number) }
    guard numbers.count >= 3, let client = numbers.first else { return }
    guard numbers[2] > 0 else { return replace(client, with: nil) }
    let timer = cluster.reactor.schedule(
      after: min(.milliseconds(numbers[2]), Self.lifetimes.upperBound)
    ) { [weak self] in self?.replace(client, with: nil) }
    replace(client, with: Reservation(since: numbers[1], keys: Set(numbers[3...]), timer: timer))
  }

  func connectionReset(_ client: ClientConnection) { ended(for: client, hasFailed: false) }
}

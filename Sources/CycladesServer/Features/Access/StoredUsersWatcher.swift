import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Follows the users in the cluster map, and knows how far the other nodes have.
///
/// The reactor that has the map's group watches it, passes each revision to the other reactors, and
/// then broadcasts its number. That tells a node that made a change when all nodes enforce it, and
/// a node that has just started which revision it must reach.
final class StoredUsersWatcher: IterationFeature {
  private(set) var users = StoredUsers()
  /// Whether `users` includes every change from before this node started.
  private(set) var isCurrent: Bool
  /// Called when `users` or `isCurrent` has changed.
  var onChange: (() -> Void)?

  private let cluster: ClusterView
  private let siblings: Siblings<StoredUsersWatcher>?
  private let hasMapGroup: Bool
  /// The latest revision that each node enforces.
  private var revisions: [NodeID: UInt64] = [:]
  /// The revision that makes this node current; `nil` until the map or a peer has told.
  private var required: UInt64?
  private var isReadingMap = false
  /// Until then a change is expected, and the map is checked in every iteration.
  private var expectedUntil: Instant
  private var broadcastAt: Instant?
  private var isStopped = false

  private static let interval = Duration.milliseconds(100)
  private static let broadcastInterval = Duration.milliseconds(250)
  private static let pollInterval = Duration.milliseconds(2)
  /// How long a change waits for connected nodes that have not confirmed it.
  private static let confirmationTimeout = Duration.seconds(1)

  init(_ cluster: ClusterView, siblings: Siblings<StoredUsersWatcher>?) {
    self.cluster = cluster
    self.siblings = siblings
    hasMapGroup = cluster.share.has(cluster.mapGroup)
    isCurrent = cluster.rebalancer == nil
    expectedUntil = cluster.reactor.now
  }

  /// Whether this node knows that the cluster has ever stored a user.
  var isInUse: Bool { users.revision > 0 || revisions.values.contains { $0 > 0 } }

  /// Tells all nodes that a change is being submitted.
  func announceChange() {
    expectedUntil = cluster.reactor.now + Self.confirmationTimeout
    cluster.host.notify([NoticeKind.users.rawValue].rawSpan)
  }

  /// Calls `done` when all connected nodes enforce a revision, or after a timeout.
  func awaitAllNodes(_ revision: UInt64, _ done: @escaping () -> Void) {
    poll(revision, until: cluster.reactor.now + Self.confirmationTimeout, done)
  }

  private func poll(_ revision: UInt64, until deadline: Instant, _ done: @escaping () -> Void) {
    let nodes = cluster.host.connectedPeers + [cluster.id]
    let behind = nodes.filter { revisions[$0] ?? 0 < revision }
    // A node in a long command is connected, and serves its clients as soon as that ends.
    let isLate = cluster.reactor.now >= deadline && !behind.contains(where: cluster.host.isStalled)
    if behind.isEmpty || isLate { return done() }
    cluster.reactor.schedule(after: Self.pollInterval) { [weak self] in
      self?.poll(revision, until: deadline, done)
    }
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.users] }

  func start() {
    if hasMapGroup, cluster.rebalancer != nil { tick() }
  }

  func release() {
    isStopped = true
    onChange = nil
  }

  /// `| kind u8 | revision u64 |`, without the revision if a change is being submitted.
  func receive(_ notice: RawSpan, from peer: NodeID) {
    guard let revision = notice.littleEndianInteger(at: 1, as: UInt64.self) else {
      return expectedUntil = cluster.reactor.now + Self.confirmationTimeout
    }
    revisions[peer] = revision
    if !isCurrent { required = max(required ?? 0, revision) }
  }

  func iterationEnding() {
    if hasMapGroup, !isCurrent || cluster.reactor.now < expectedUntil { check() }
  }

  // MARK: - Watching the map

  private func tick() {
    if isStopped { return }
    if required == nil { learnRequiredRevision() }
    check()
    if let broadcastAt,
      cluster.reactor.now - broadcastAt >= Self.broadcastInterval * (cluster.isLarge ? 40 : 1)
    {
      broadcast()
    }
    cluster.reactor.schedule(after: Self.interval) { [weak self] in self?.tick() }
  }

  private func learnRequiredRevision() {
    guard !isCurrent, !isReadingMap else { return }
    isReadingMap = true
    cluster.readMap { [weak self] outcome in
      guard let self else { return }
      isReadingMap = false
      if outcome == .done { required = cluster.map?.users.revision ?? 0 }
    }
  }

  private func check() {
    let stored = cluster.map?.users ?? users
    let isCurrent = isCurrent || required.map { stored.revision >= $0 } == true
    guard stored.revision > users.revision || isCurrent != self.isCurrent else { return }
    adopt(stored, isCurrent: isCurrent)
    guard let siblings else { return broadcast() }
    broadcastAt = nil
    siblings.askOthers {
      $0.adopt(stored, isCurrent: isCurrent)
    } _: { [weak self] _ in
      if self?.users.revision == stored.revision { self?.broadcast() }
    }
  }

  private func adopt(_ stored: StoredUsers, isCurrent: Bool) {
    if stored.revision > users.revision { users = stored }
    self.isCurrent = isCurrent
    onChange?()
  }

  private func broadcast() {
    guard isCurrent, !isStopped else { return }
    broadcastAt = cluster.reactor.now
    revisions[cluster.id] = users.revision
    var notice = Reply()
    notice.append(NoticeKind.users.rawValue)
    notice.append(littleEndian: users.revision)
    cluster.host.notify(notice.bytes.rawSpan)
  }
}

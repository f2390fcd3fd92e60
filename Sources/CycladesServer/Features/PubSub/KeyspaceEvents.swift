import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// A change of a key in a replica.
struct KeyChange: Sendable {
  let key: [UInt8]
  /// The client that made it, if that has NOLOOP.
  var author: CommandAuthor?

  /// The author's client ID, if it is a client of a node.
  func client(of node: NodeID) -> UInt64? { author?.node == node.rawValue ? author?.client : nil }
}

/// Wants to know which keys change in the replicas of a reactor.
protocol KeyChangeObserver: AnyObject {
  func needsChanges(at now: Instant) -> Bool

  /// Reports the keys that changed in this iteration; `nil` means all.
  ///
  /// - Parameter isSweep: whether this is one of the periodic looks at all shards.
  func keysChanged(_ changes: [KeyChange]?, isSweep: Bool)

  /// Changes are not being reported, because `needsChanges` was false.
  func changesNotReported()
}

/// Collects key events from this reactor's replicas. The leader that proposed a write publishes
/// its events as keyspace notifications, and every replica reports them to the observer.
///
/// As in Redis, delivery is at most once: the events of a leader's last entries may be lost with
/// it.
final class KeyspaceEvents: IterationFeature {
  var config: KeyspaceEventConfig {
    didSet { if config.kinds != oldValue.kinds { sweptAt = nil } }
  }
  var observer: (any KeyChangeObserver)?
  /// Whether the replicas record events.
  private(set) var isRecording = false

  private let cluster: ClusterView
  private let pubSub: PubSub
  private let signal = KeyEvents.Signal()
  private var sweptAt: Instant?

  /// How often all shards are visited, not only those with events: replicas may be new, and leaders
  /// lost.
  private static let sweepInterval = Duration.milliseconds(50)

  init(_ cluster: ClusterView, pubSub: PubSub) {
    self.cluster = cluster
    self.pubSub = pubSub
    config = KeyspaceEventConfig(KeyEvents.Kinds(cluster.configuration.keyspaceEvents) ?? [])
  }

  /// Has the replicas record every change from now on, without waiting for the next sweep.
  func recordChanges() {
    isRecording = true
    for shard in cluster.host.held.map(UInt32.init) {
      cluster.host.shard(shard)?.noteEvents(config.kinds.union(.changes), signal, of: shard)
    }
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.keyspaceEventConfig] }

  func receive(_ notice: RawSpan, from peer: NodeID) { config.receive(notice) }

  func release() { observer = nil }

  func iterationEnding() {
    let now = cluster.reactor.now
    let isSweep = sweptAt.map { now - $0 >= Self.sweepInterval } ?? true
    guard isSweep || !signal.shards.isEmpty else { return }
    let host = cluster.host
    let signalled = signal.take()
    if isSweep { sweptAt = now }
    if cluster.share.index == 0, let notice = config.notice(now: now) {
      host.remind(notice.rawSpan)
    }
    let isObserved = observer?.needsChanges(at: now) ?? false
    let kinds = config.kinds.union(isObserved ? .changes : [])
    guard kinds.areNoted || isRecording else { return }
    isRecording = kinds.areNoted
    var changed: [KeyChange]? = []
    for group in isSweep ? host.held.map(UInt32.init) : signalled {
      guard let shard = host.shard(group) else { continue }
      if isSweep, let leader = host.leader(of: group), leader == cluster.id || isObserved,
        let deadline = shard.nextDeadline, deadline <= host.time
      {
        // In an idle shard a key would otherwise expire only when it is read, or much later. The
        // leader does not know of another node's tracking clients.
        host.read(group, .ignored, RawSpan())
      }
      let events = shard.takeEvents()
      shard.noteEvents(kinds, signal, of: group)
      for event in events {
        if event.kind == .changes {
          changed = nil
        } else if event.kind.isDisjoint(with: .lookups) {
          changed?.append(KeyChange(key: event.key, author: event.author))
        }
        if event.isAnnounced, config.kinds.contains(event.kind) { publish(event) }
      }
    }
    if isObserved {
      observer?.keysChanged(changed, isSweep: isSweep)
    } else {
      observer?.changesNotReported()
    }
  }

  private func publish(_ event: KeyEvents.Event) {
    let (database, key) = (KeyName.database(of: event.key), KeyName.own(event.key))
    let name = Array("\(event.name)".utf8)
    if config.kinds.contains(.byKey) {
      pubSub.broadcast(
        PublishedMessage(.channel, channel: "__keyspace@\(database)__:".utf8 + key, payload: name))
    }
    if config.kinds.contains(.byName) {
      pubSub.broadcast(
        PublishedMessage(.channel, channel: "__keyevent@\(database)__:".utf8 + name, payload: key))
    }
  }
}

import CycladesReplication
import CycladesStore
import CycladesTransport

/// The limits on connections that CONFIG SET can change: `timeout`, `tcp-keepalive` and
/// `client-output-buffer-limit`.
///
/// Connections are checked once a second, and only while such a limit is set. The hard limit of
/// subscribers is the exception: `ClientConnection.push` enforces it at once.
final class ClientLimits: Feature {
  /// Redis' classes of clients. No client is of the class of replicas.
  enum Class: String, CaseIterable {
    case normal, slave, pubsub
  }

  /// The limits on a client's unread output, in bytes; 0 is none.
  struct OutputLimit {
    var hard = 0
    /// May be exceeded for `seconds`.
    var soft = 0
    var seconds = 0
  }

  /// What earlier checks saw of a connection.
  private struct History {
    var busyAt: Instant
    var overSoftLimitSince: Instant?
  }

  /// Idle clients are closed after this many seconds; 0 is never.
  var idleSeconds = 0 { didSet { scheduleCheck() } }
  /// The idle time after which TCP keepalive probes begin, in seconds; 0 is never.
  var keepaliveSeconds: Int {
    didSet {
      for client in clients.all { reactor.setKeepalive(client.connection, keepaliveSeconds) }
    }
  }

  private let clients: Clients
  private let reactor: Reactor
  private let configuredKeepaliveSeconds: Int
  private var outputLimits: [Class: OutputLimit]
  private var histories = ConnectionTable<History>()
  private var isCheckScheduled = false

  init(_ clients: Clients) {
    self.clients = clients
    reactor = clients.cluster.reactor
    let keepalive = clients.cluster.configuration.reactor.keepalive
    configuredKeepaliveSeconds = Int(keepalive?.components.seconds ?? 0)
    keepaliveSeconds = configuredKeepaliveSeconds
    outputLimits = [.pubsub: OutputLimit(hard: clients.subscriberBytesMax)]
  }

  subscript(outputOf kind: Class) -> OutputLimit {
    get { outputLimits[kind] ?? OutputLimit() }
    set {
      outputLimits[kind] = newValue
      if kind == .pubsub { clients.subscriberBytesMax = newValue.hard > 0 ? newValue.hard : .max }
      scheduleCheck()
    }
  }

  func connectionOpened(_ client: ClientConnection) {
    guard keepaliveSeconds != configuredKeepaliveSeconds else { return }
    reactor.setKeepalive(client.connection, keepaliveSeconds)
  }

  func connectionClosed(_ client: ClientConnection) { histories.remove(client.connection) }

  private func scheduleCheck() {
    let normal = self[outputOf: .normal]
    guard !isCheckScheduled,
      idleSeconds > 0 || normal.hard > 0 || normal.soft > 0 || self[outputOf: .pubsub].soft > 0
    else { return }
    isCheckScheduled = true
    reactor.schedule(after: .seconds(1)) { [weak self] in
      guard let self else { return }
      isCheckScheduled = false
      for client in clients.all where !client.isKilled { check(client) }
      scheduleCheck()
    }
  }

  private func check(_ client: ClientConnection) {
    let (now, queued) = (reactor.now, reactor.queuedBytes(client.connection))
    let isSubscriber = client.flags.contains(.subscribed)
    let limit = self[outputOf: isSubscriber ? .pubsub : .normal]
    var history = histories[client.connection] ?? History(busyAt: client.connectedAt)
    // As in Redis, a client that waits for the server is not idle.
    if isSubscriber || client.isHeldBack || client.pendingCount > 0 || queued > 0 {
      history.busyAt = now
    }
    history.overSoftLimitSince =
      limit.soft > 0 && queued >= limit.soft ? history.overSoftLimitSince ?? now : nil
    histories.insert(history, for: client.connection)
    if !isSubscriber && limit.hard > 0 && queued >= limit.hard
      || history.overSoftLimitSince?.seconds(until: now) ?? 0 > limit.seconds
    {
      clients.statistics.counters.slowSubscribers += 1
      client.kill()
    } else if idleSeconds > 0,
      max(history.busyAt, client.lastRequestAt).seconds(until: now) > idleSeconds
    {
      client.kill()
    }
  }
}

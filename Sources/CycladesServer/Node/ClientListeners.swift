import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// The client ports of a reactor, and the limit on connections.
final class ClientListeners {
  /// `maxclients`: the clients served at once, on all reactors.
  var maximumClients: Int
  /// Whether the node has stopped accepting clients.
  private(set) var isClosed = false

  private let cluster: ClusterView
  private let statistics: Statistics
  private let endpoints = [
    ClientEndpoint(.cluster), ClientEndpoint(.plain), ClientEndpoint(.sentinel),
  ]
  private var listeners: [Listener] = []
  /// Connections over the limit that are being sent an error.
  private var refused: Set<ConnectionID> = []
  private var warnedOfHTTPAt: Instant?

  /// The limit of `refused` over all reactors: they use file descriptors that peers need.
  private static let refusedMax = 50

  init(_ cluster: ClusterView, statistics: Statistics) {
    self.cluster = cluster
    self.statistics = statistics
    let (configured, possible) = (
      cluster.configuration.maximumClients, cluster.configuration.clientsPossible
    )
    maximumClients = min(configured, possible)
    if cluster.share.index == 0, possible < configured {
      cluster.logger.notice(
        "maxclients lowered to fit the open-file limit; raise that limit (ulimit -n) to serve more",
        metadata: ["clients": "\(possible)", "configured": "\(configured)"])
    }
  }

  /// The bound addresses, after `listen`.
  var addresses: StoreServerAddresses {
    StoreServerAddresses(
      cluster: listeners[0].address, plain: listeners[1].address,
      sentinel: listeners.dropFirst(2).first?.address)
  }

  /// Binds the ports, and announces them to the other nodes.
  func listen(at addresses: StoreServerAddresses, for node: StoreNode) throws {
    let all = [addresses.cluster, addresses.plain, addresses.sentinel].compactMap(\.self)
    for (endpoint, address) in zip(endpoints, all) {
      endpoint.node = node
      listeners.append(
        try cluster.reactor.listen(
          on: address, sharing: cluster.share.sharing, tls: cluster.configuration.clientTLS,
          endpoint: endpoint))
    }
    var announcement = cluster.configuration.announcement(
      clusterPort: listeners[0].address.port, plainPort: listeners[1].address.port)
    announcement.sentinelPort = self.addresses.sentinel.map {
      cluster.configuration.announcedSentinelPort ?? $0.port
    }
    cluster.directory.announce(announcement)
  }

  func close() {
    isClosed = true
    for listener in listeners { listener.close() }
  }

  func release() {
    for endpoint in endpoints { endpoint.node = nil }
  }

  /// Whether a new connection may join `clientCount` others; if not, closes it with an error.
  func accepts(_ connection: ConnectionID, clientCount: Int) -> Bool {
    if clientCount < maximumClients, !isClosed {
      statistics.counters.connections += 1
      return true
    }
    statistics.counters.rejectedConnections += 1
    let isTold = refused.count < Self.refusedMax / cluster.configuration.reactors
    if isTold {
      refused.insert(connection)
      let error = Array("-ERR max number of clients reached\r\n".utf8)
      cluster.reactor.send(connection, copying: error.rawSpan)
    }
    cluster.reactor.close(connection, flush: isTold)
    return false
  }

  /// A connection that was not accepted has closed.
  func refusedConnectionClosed(_ connection: ConnectionID) { refused.remove(connection) }

  /// Counts an HTTP request on a client port, and warns at most once a minute.
  func refusedHTTP(from address: String) {
    statistics.counters.protocolErrors += 1
    let now = cluster.reactor.now
    if let last = warnedOfHTTPAt, now - last < .seconds(60) { return }
    warnedOfHTTPAt = now
    cluster.logger.warning(
      "closed a connection that sent an HTTP request: possible cross-protocol scripting attack",
      metadata: ["client.address": "\(address)"])
  }
}

/// Passes the transport's events on one port to the node and its connections.
private final class ClientEndpoint: Endpoint {
  /// Strong until the node is released, because a weak reference would slow every use of the node.
  var node: StoreNode?
  private let port: ClientPort

  init(_ port: ClientPort) { self.port = port }

  func opened(_ connection: ConnectionID) { node?.opened(connection, port) }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    // A refused connection is closing; what it still sends is dropped.
    node?.clients[connection]?.received(bytes) ?? Progress(consumed: bytes.byteCount)
  }

  func inputEnded(_ connection: ConnectionID) -> InputEnd {
    node?.clients[connection]?.inputEnded() ?? .close
  }

  func drained(_ connection: ConnectionID) { node?.clients[connection]?.drained() }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    node?.closed(connection, reason)
  }
}

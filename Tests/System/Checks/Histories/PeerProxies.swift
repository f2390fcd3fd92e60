import CycladesTransport
import Logging

/// TCP proxies between nodes, so that the link from any node to any other can be cut.
///
/// Each ordered pair of nodes has its own port. While a link is cut, its connections stay open and
/// nothing passes in either direction, as when a network drops all packets; data sent meanwhile
/// passes once the link is restored, as TCP would retransmit it.
///
/// Nodes also dial the address that a peer announces. That is one more port, shared by all other
/// nodes: it is cut with any link to the node, or it would bypass the cut.
final class PeerProxies: Sendable {
  struct Link: Hashable {
    var from: UInt32
    var to: UInt32

    init(from: UInt32, to: UInt32) {
      self.from = from
      self.to = to
    }
  }

  /// The `from` of the shared link to a node's announced address.
  private static let anyone: UInt32 = 0

  private let thread: ReactorThread
  private let links: [Link: LinkProxy]
  private let ports: [Link: UInt16]

  /// - Parameter targets: where the nodes listen for their peers.
  init(_ targets: [UInt32: UInt16], logger: Logger) throws {
    var links: [Link: LinkProxy] = [:]
    for from in [Self.anyone] + targets.keys {
      for (to, port) in targets where to != from {
        links[Link(from: from, to: to)] = LinkProxy(to: .loopback(port: port))
      }
    }
    self.links = links
    let all = links
    thread = try ReactorThread.start(name: "proxies", logger: logger) { reactor in
      for link in all.values { try link.listen(reactor) }
    }
    ports = links.mapValues(\.port)
  }

  /// The port at which `from` reaches `to`, or which a node announces if both are equal; `nil`
  /// without a proxy.
  func port(from: UInt32, to: UInt32) -> UInt16? {
    ports[Link(from: from == to ? Self.anyone : from, to: to)]
  }

  /// Cuts these links and restores all others.
  func cut(_ cut: Set<Link>) {
    let links = links
    thread.mailbox.post { _ in
      for (link, proxy) in links {
        let isShared = link.from == Self.anyone
        proxy.isCut = isShared ? cut.contains { $0.to == link.to } : cut.contains(link)
      }
    }
  }

  func stop() async {
    thread.stop()
    await thread.finished()
  }
}

/// The connections of one link. Unchecked: used only on the reactor's thread, except `port`, which
/// is set before it is read.
private final class LinkProxy: Endpoint, @unchecked Sendable {
  private let target: SocketAddress
  private var reactor: Reactor!
  private var listener: Listener!
  private(set) var port: UInt16 = 0
  /// Maps each end of a proxied connection to the other.
  private var partners: [ConnectionID: ConnectionID] = [:]
  private var outgoing: Set<ConnectionID> = []

  var isCut = false {
    didSet {
      guard oldValue, !isCut else { return }
      for connection in partners.keys { reactor.resumeReading(connection) }
    }
  }

  init(to target: SocketAddress) { self.target = target }

  func listen(_ reactor: Reactor) throws {
    self.reactor = reactor
    listener = try reactor.listen(on: .loopback(), endpoint: self)
    port = listener.address.port
  }

  func opened(_ connection: ConnectionID) {
    if outgoing.contains(connection) {
      if let incoming = partners[connection] { reactor.resumeReading(incoming) }
      return
    }
    let other = reactor.connect(to: target, timeout: .seconds(2), endpoint: self)
    outgoing.insert(other)
    partners[connection] = other
    partners[other] = connection
    reactor.pauseReading(connection)
  }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    guard let other = partners[connection] else { return Progress(consumed: bytes.byteCount) }
    if isCut {
      reactor.pauseReading(connection)
      return Progress(consumed: 0)
    }
    reactor.send(other, copying: bytes)
    return Progress(consumed: bytes.byteCount)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    outgoing.remove(connection)
    guard let other = partners.removeValue(forKey: connection) else { return }
    partners[other] = nil
    reactor.close(other, flush: true)
  }
}

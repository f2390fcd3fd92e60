import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging

/// Resolves the host names of peers again for as long as they are unreachable.
///
/// A container's name has no address until it runs, and a different one after each start. When all
/// nodes start at once, each may know only the others' old addresses.
final class PeerResolver {
  private let names: [NodeID: String]
  /// The result of the last lookup of each name.
  private var addresses: [NodeID: SocketAddress]
  private unowned let host: any RebalancerHost
  private let reactor: Reactor
  private let logger: Logger
  private var resolvedAt: Instant
  /// Whether a lookup thread is running: the system's resolver may take long to time out.
  private var isResolving = false

  private static let interval = Duration.seconds(2)

  init(
    _ names: [NodeID: String], _ addresses: [NodeID: SocketAddress], _ host: any RebalancerHost,
    reactor: Reactor, logger: Logger
  ) {
    self.names = names
    self.addresses = addresses
    self.host = host
    self.reactor = reactor
    self.logger = logger
    resolvedAt = reactor.now
  }

  /// Starts a lookup on a separate thread, if one is due.
  func tick() {
    guard !names.isEmpty, !isResolving, reactor.now - resolvedAt >= Self.interval else { return }
    resolvedAt = reactor.now
    let unreachable = unreachable
    if unreachable.isEmpty { return }
    let receiver = Receiver<[NodeID: SocketAddress]> { [weak self] in self?.update($0) }
    isResolving = startThread(name: "resolver") { [mailbox = reactor.mailbox] in
      // Picks the same address that the peer would listen on for that name.
      let found = unreachable.compactMapValues { try? SocketAddress(parsing: $0) }
      mailbox.post { _ in receiver.take()?(found) }
    }
  }

  private var unreachable: [NodeID: String] {
    let connected = Set(host.connectedPeers)
    return names.filter { !connected.contains($0.key) }
  }

  private func update(_ found: [NodeID: SocketAddress]) {
    isResolving = false
    // Only a changed address is set. A node may have moved without its name: both addresses are
    // then tried, and the stale one does not replace the new one at every lookup.
    for (peer, address) in found where unreachable[peer] != nil && addresses[peer] != address {
      addresses[peer] = address
      logger.info(
        "peer's host name resolves to a new address",
        metadata: ["peer": "\(peer)", "address": "\(address)"])
      host.setPeer(peer, address)
    }
  }
}

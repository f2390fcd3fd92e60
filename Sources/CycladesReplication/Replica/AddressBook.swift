import CycladesPaxos
import CycladesTransport
import Logging

/// Keeps a replica connected to members that its configuration does not list, or lists by name.
///
/// Replicas gossip every address they know and store the result in their data folders, so members
/// that were added later find each other after all have restarted. Addresses are only hints: the
/// handshake checks which node is really there.
final class AddressBook {
  private let host: ReplicaHost
  private let resolver: PeerResolver
  let ownAddress: String
  private(set) var records: [NodeID: AddressRecord]
  private var gossipAt: Instant
  private var dialAt: Instant

  static let recordsMax = 2 * Membership.limit
  private static let gossipInterval = Duration.seconds(1)
  private static let dialInterval = Duration.milliseconds(50)

  init(_ host: ReplicaHost, names: [NodeID: String], resolver: NameResolver) {
    self.host = host
    self.resolver = PeerResolver(host, names: names, dialled: host.configuration.peers, resolver)
    (gossipAt, dialAt) = (host.reactor.now, host.reactor.now)
    let configured = host.configuration.peers.mapValues(\.description).merging(names) { $1 }
      .filter { AddressRecord.isWellFormed($0.value) }
    ownAddress = configured[host.node] ?? "unknown"
    let identity = host.folder.identity
    records = identity.addresses
    var found = configured.mapValues { AddressRecord(version: 0, text: $0) }
    // Only a changed address is announced, so that it does not replace the one it was added with.
    if identity.ownAddress != ownAddress { found[host.node]?.version = nextVersion(of: host.node) }
    merge(found)
  }

  private func nextVersion(of node: NodeID) -> UInt64 {
    max(host.time, (records[node]?.version ?? 0) + 1)
  }

  /// Records a node's address; true once it is durable.
  func store(_ address: String, of node: NodeID) -> Bool {
    if records[node]?.text != address {
      merge([node: AddressRecord(version: nextVersion(of: node), text: address)])
    }
    return host.folder.superblock.durable.identity.addresses[node]?.text == address
  }

  /// Adopts the records that are newer than the known ones.
  func merge(_ others: [NodeID: AddressRecord]) {
    var merged = records.merging(others) { own, other in
      other.version > 0 && (other.version, other.text) > (own.version, own.text) ? other : own
    }
    if merged.count > Self.recordsMax {
      let members = host.members(0)
      let oldest = merged.filter { !members.contains($0.key) }
        .sorted { ($0.value.version, $0.key) < ($1.value.version, $1.key) }
      for (node, _) in oldest.prefix(merged.count - Self.recordsMax) { merged[node] = nil }
    }
    guard merged != records else { return }
    records = merged
    host.storage.remember(addresses: records, own: ownAddress)
    gossipAt = host.reactor.now
  }

  func tick() {
    let now = host.reactor.now
    if now >= gossipAt {
      gossipAt = now + Self.gossipInterval
      let bytes = ReplicaMessage.addresses(records).encoded
      host.remind(bytes.rawSpan)
    }
    if now >= dialAt {
      dialAt = now + Self.dialInterval
      let wanted = wanted
      // The host may forget a node that was dialled only in the search for a leader.
      for peer in resolver.dialled.keys
      where host.configuration.peers[peer] == nil && !wanted.contains(peer) {
        resolver.forget(peer)
        host.peerDirectory[addressesOf: peer].configured = nil
      }
      for peer in wanted where !host.peerDirectory.canServeRequests(peer) { dial(peer) }
    }
  }

  /// The configured names and the members. A node that knows no leader may have missed membership
  /// changes, so it wants every node that it has heard of.
  private var wanted: [NodeID] {
    var nodes = Set(resolver.names.keys).union(host.members(0))
    if host.knownLeader(of: 0) == nil { nodes.formUnion(records.keys) }
    return nodes.subtracting([host.node]).sorted()
  }

  private func dial(_ peer: NodeID) {
    let recorded = resolver.address(of: records[peer]?.text)
    let fallback = host.configuration.peers[peer] ?? recorded
    guard let address = resolver.dial(peer, fallback: fallback, reported: recorded) else { return }
    host.logger.debug("dialling a peer", metadata: ["peer": "\(peer)", "address": "\(address)"])
  }

  /// Stops dialling the address at which a node was to be added, and returns to the one before.
  func restore(_ peer: NodeID) {
    if let address = resolver.dialled[peer] ?? host.peerDirectory[addressesOf: peer].advertised {
      host.setPeer(peer, address)
    } else {
      host.removePeer(peer)
    }
  }
}

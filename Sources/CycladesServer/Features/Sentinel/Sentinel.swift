import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// The node as a Redis Sentinel: whom it names as the master, and its `+switch-master` events.
///
/// The first reactor takes part in the ``MasterElection``, and tells the others the results.
final class Sentinel: Feature {
  /// What the node currently knows.
  struct State: Equatable, Sendable {
    var term: MasterElection.Term?
    var hasQuorum = false
    /// Whether the master is suspected, and about to be replaced.
    var isMasterDown = false
    /// The sentinel ports of the other nodes.
    var ports: [NodeID: UInt16] = [:]

    /// The master to send clients to; `nil` if this node cannot vouch for one.
    var master: NodeID? { hasQuorum && !isMasterDown ? term?.master : nil }
  }

  private(set) var state = State()
  /// The subscriptions of the sentinel port, which see no messages of applications.
  let events: PubSub
  /// The names of the master on the sentinel port: the usual default of clients, and the cluster's.
  let names: [String]

  private let cluster: ClusterView
  private let pubSub: PubSub
  private let siblings: Siblings<Sentinel>?
  private var election: MasterElection
  /// The other names that clients of the plain port have asked for, most recent first.
  private var askedNames: [String] = []
  /// The master of the last event, or the first that this node knew.
  private var announced: NodeID?
  /// The lost nodes that subscribers have not been told of, for want of a master to send them to.
  private var unannounced: Set<NodeID> = []
  private var ports: [NodeID: UInt16] = [:]
  private var lastHello: (hello: SentinelHello, at: Instant, peers: Set<NodeID>)?
  private var tickedAt: Instant?
  /// Until then `state` may predate a start or a stall of this node.
  private var settlesAt: Instant?
  private var isStepDue = false
  private var isStopped = false

  private static let interval = Duration.milliseconds(100)
  private static let helloInterval = Duration.seconds(1)
  /// A gap between ticks in which the other nodes may have replaced this one.
  private static let stallMin = Duration.milliseconds(700)
  private static let settlingTime = Duration.milliseconds(200)
  private static let askedNamesMax = 64
  private static let nameBytesMax = 256
  private static let channel = Array("+switch-master".utf8)

  init(_ clients: Clients, pubSub: PubSub, siblings: Siblings<Sentinel>?) {
    cluster = clients.cluster
    self.pubSub = pubSub
    self.siblings = siblings
    events = PubSub(local: clients)
    election = MasterElection(own: cluster.id)
    let name = cluster.configuration.cluster
    names = ["mymaster"] + (name == "mymaster" ? [] : [name])
  }

  /// The address at which clients reach another node's sentinel port.
  func address(of node: NodeID) -> ClientAddress? {
    guard let port = state.ports[node], let plain = cluster.directory.address(of: node, for: .plain)
    else { return nil }
    return ClientAddress(host: plain.host, port: port)
  }

  /// Records a master name that a client of the plain port uses: it ignores events for others.
  func noteAsked(_ name: String) {
    guard !names.contains(name), askedNames.first != name, name.utf8.count <= Self.nameBytesMax
    else { return }
    remember(name)
    siblings?.tellOthers { $0.remember(name) }
  }

  private func remember(_ name: String) {
    askedNames = [name] + askedNames.filter { $0 != name }.prefix(Self.askedNamesMax - 1)
  }

  /// Pauses a client's command for a moment after a start or a stall, in which this node hears
  /// whether the master has changed. Returns whether it paused.
  func pausesUntilSettled(_ client: ClientConnection) -> Bool {
    noteStall()
    let now = cluster.reactor.now
    return client.pausesForLookup(unless: settlesAt.map { now >= $0 } ?? true) { resume in
      cluster.reactor.schedule(after: Self.settlingTime) { resume() }
    }
  }

  /// SENTINEL FAILOVER
  func failOver() {
    guard cluster.share.index == 0 else { return siblings?.tell(0) { $0.failOver() } ?? () }
    if election.failOver(view) { step() }
  }

  /// The node begins a graceful shutdown: its clients should move now.
  func stepDown() {
    guard cluster.share.index == 0, tickedAt != nil else { return }
    election.stop()
    step()
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.sentinel] }

  func start() {
    settlesAt = cluster.reactor.now + Self.settlingTime
    tick()
  }

  func release() { isStopped = true }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    guard cluster.share.index == 0, let hello = SentinelHello(notice) else { return }
    ports[peer] = hello.port
    guard election.receive(hello.vote, from: peer), !isStepDue else { return }
    isStepDue = true
    cluster.reactor.schedule(after: .zero, step)
  }

  func connectionReset(_ client: ClientConnection) { events.connectionReset(client) }

  // MARK: - The election

  private func tick() {
    if isStopped { return }
    noteStall()
    if cluster.share.index == 0 { step() }
    cluster.reactor.schedule(after: Self.interval) { [weak self] in self?.tick() }
  }

  private func noteStall() {
    let now = cluster.reactor.now
    if let tickedAt, now - tickedAt >= Self.stallMin { settlesAt = now + Self.settlingTime }
    tickedAt = now
  }

  private var view: MasterElection.View {
    let map = cluster.map
    // A node that is being drained will stop soon.
    let leaving = Set(map?.nodes.filter(\.isDraining).map { NodeID(rawValue: $0.id) } ?? [])
    // Highest ID first. Some clients listen only to the first sentinel of their list, which could
    // not tell them of its own hang.
    let nodes = cluster.knownNodes.reversed()
    return MasterElection.View(
      nodes: nodes.filter { !leaving.contains($0) } + nodes.filter(leaving.contains),
      connected: Set(cluster.host.connectedPeers),
      isServing: cluster.isServing, now: cluster.reactor.now, time: cluster.host.time)
  }

  private func step() {
    if isStopped { return }
    isStepDue = false
    let view = view
    let lost = election.step(view)
    sendHello(to: view.connected)
    let (vote, nodes) = (election.vote, Set(view.nodes))
    let new = State(
      term: vote.term, hasQuorum: vote.hasQuorum,
      isMasterDown: election.master.map(vote.suspects.contains) ?? false,
      ports: ports.filter { nodes.contains($0.key) })
    guard new != state || !lost.isEmpty else { return }
    adopt(new, lost: lost)
    siblings?.tellOthers { $0.adopt(new, lost: lost) }
  }

  private func sendHello(to peers: Set<NodeID>) {
    let port = cluster.directory.address(of: cluster.id, for: .sentinel)?.port
    let (hello, now) = (SentinelHello(port: port, vote: election.vote), cluster.reactor.now)
    if let last = lastHello, last.hello == hello, last.peers == peers,
      now - last.at < Self.helloInterval * (cluster.isLarge ? 10 : 1)
    {
      return
    }
    lastHello = (hello, now, peers)
    cluster.host.notify(hello.bytes.rawSpan)
  }

  // MARK: - Events

  private func adopt(_ new: State, lost: [NodeID]) {
    state = new
    unannounced.formUnion(lost)
    guard let master = new.master, cluster.directory.address(of: master, for: .plain) != nil else {
      return
    }
    if let old = announced, old != master {
      publish(from: old, to: master, as: names, on: events)
      unannounced.insert(old)
      if cluster.share.index == 0 {
        cluster.logger.info("sentinels name another master", metadata: ["node": "\(master)"])
      }
    }
    announced = master
    // A client of the plain ports may be at any node, so the loss of any node is a switch.
    for node in unannounced.sorted() where !cluster.configuration.isPlainPortStandalone {
      if node != master { publish(from: node, to: master, as: askedNames + names, on: pubSub) }
    }
    unannounced = []
  }

  private func publish(from old: NodeID, to new: NodeID, as names: [String], on pubSub: PubSub) {
    guard let to = cluster.directory.address(of: new, for: .plain) else { return }
    // This node may never have met the old one. Clients need only the new address.
    let from = cluster.directory.address(of: old, for: .plain) ?? to
    for name in names {
      let text = "\(name) \(from.host) \(from.port) \(to.host) \(to.port)"
      pubSub.deliverLocally(
        PublishedMessage(.channel, channel: Self.channel, payload: Array(text.utf8)))
    }
  }
}

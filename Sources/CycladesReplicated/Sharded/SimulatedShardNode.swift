package import CycladesOperations
package import CycladesPaxos
internal import CycladesReplication
package import CycladesState
package import CycladesTransport
package import Logging

/// A node of a sharded state in a simulated `World`, whose owner steps its reactor.
package final class SimulatedShardNode<State: ReplicatedState> {
  private let node: ShardNode<State>
  private let world: World
  private var queue: CallQueue?
  private var router: ShardRouter?

  private static func address(_ node: NodeID) -> SocketAddress {
    World.address(of: Int(node.rawValue) - 1, port: 7200)
  }

  /// - Parameter onFailure: Called if the node has stopped by itself.
  package init(
    _ id: NodeID, _ initial: State, shards: Int, founders: [NodeID], in world: World,
    directory: String, restoring restore: AppRestore? = nil, appVersion: Int = State.appVersion,
    holdsAppVersion: Bool = false, sharesGroups: Bool = false, logger: Logger,
    onFailure: @escaping (ReplicationError) -> Void
  ) throws {
    var options = ReactorConfiguration()
    options.poolBudgetBytes = 64 << 20
    options.receiveBlocks = 16
    options.residence = Residence(world, host: Int(id.rawValue) - 1)
    let reactor = try Reactor(options, logger: logger)
    try reactor.begin()
    let peers = Dictionary((founders + [id]).map { ($0, Self.address($0)) }) { first, _ in first }
    var host = HostConfiguration(
      cluster: "simulation", node: id, peers: peers, peerListen: Self.address(id),
      directory: directory, groups: [])
    host.limits.timeout = .seconds(3)
    // Small enough that replicas often start from a snapshot.
    host.limits.segmentBytes = 64 << 10
    host.limits.logBytesTarget = 128 << 10
    host.isJoining = !founders.contains(id)
    let settings = ShardSettings(
      shards: shards, replicationFactor: 3, founders: founders, sharesGroups: sharesGroups)
    let resolver = NameResolver(reactor) { name, done in
      done(Result { () throws(TransportError) in try SocketAddress(parsing: name) })
    }
    self.world = world
    do {
      host = try settings.applied(to: host, appVersion: appVersion)
      host.app?.holdVersion(holdsAppVersion)
      try restore?.seed(host)
      node = try ShardNode(
        initial, settings, host,
        addresses: peers.mapValues(\.description), evictionGrace: nil, reactor: reactor,
        resolver: resolver, logger: logger, onFailure: onFailure)
      guard let inquiry = try settings.foundingInquiry(host, names: [:]) else {
        try node.start()
        return
      }
      // The owner uses the node at once, so only its start waits for the answers.
      node.host.delegate = node
      inquiry.ask(on: reactor, resolver: resolver, logger: logger) { [node] verdict in
        if node.host.isStopping { return }
        do throws(ReplicationError) {
          let mustJoin = try verdict.get().isJoining
          try node.start()
          if mustJoin { node.host.joinRunningCluster() }
        } catch {
          onFailure(error)
        }
      }
    } catch {
      reactor.end()
      throw error
    }
  }

  package var access: any ShardAccess<State> { node }

  package var ballastByteCount: Int { node.host.ballastByteCount }

  /// Takes the calls of tasks.
  package var calls: any CallSink {
    if queue == nil { queue = CallQueue(node.calls) }
    if router == nil, node.client.settings.sharesGroups {
      let layout = KnownLayout(node.layout.current)
      router = ShardRouter([queue!], layout)
      follow(with: layout)
    }
    return router ?? queue!
  }

  /// Tasks learn of forks late, as those of a node without a replica do.
  private func follow(with layout: KnownLayout) {
    node.client.later(after: .milliseconds(700)) {
      [weak self, count = node.layout.current.groupCount] in
      layout.note(groupCount: count)
      self?.follow(with: layout)
    }
  }

  /// Adds a node to the cluster or removes it; `done` hears whether that is complete.
  package func change(_ id: NodeID, isAdding: Bool, _ done: @escaping (Bool) -> Void) {
    let address = Self.address(id)
    let addition = NodeChange.Kind.add(
      address: "\(address)", resolved: address, zone: nil, weight: nil)
    node.client.later { [node] in
      node.change(isAdding ? addition : .remove, of: id, timeout: .seconds(10)) { done($0 == nil) }
    }
  }

  /// Stops as in a deploy. Call `crash` afterwards, which ends the process.
  package func stop(_ done: @escaping () -> Void) {
    node.reactor.schedule(after: .zero) { [node] in node.stop(done) }
  }

  /// Kills the process or, with `isSilent`, its machine.
  package func crash(isSilent: Bool) {
    let (reactor, host) = (node.reactor, Int(node.node.rawValue) - 1)
    world.crash(host, isSilent: isSilent)
    node.host.abandon()
    for _ in 0..<100 where reactor.isDue { try? reactor.turn() }
    reactor.end()
    queue?.close(.stopped(by: nil))
    world.revive(host)
  }
}

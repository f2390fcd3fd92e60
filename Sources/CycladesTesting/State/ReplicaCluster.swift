import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging

/// Three hosts of one group in a simulated world, and the faults that can hit them.
final class ReplicaCluster {
  /// The nodes' IDs. A node's host in the world has the number before its ID.
  static let nodes = 1...3
  /// The size of a log segment and of the whole log: small, so that snapshots are frequent.
  static let logBytes = 128 << 10
  static let electionTimeout = Duration.milliseconds(300)

  let world: World
  /// Why the cluster cannot go on.
  private(set) var failure: String?
  private var replicas: [(reactor: Reactor, host: ReplicaHost)?] = nodes.map { _ in nil }
  /// The snapshot counts of hosts that have crashed.
  private var retired = (written: 0, installed: 0)
  private let folder: String

  private static let logger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }
  private static let timing = Timing(
    heartbeat: timerSlack, electionTimeout: electionTimeout.nanosecondsClamped,
    rankDelay: timerSlack, jitter: timerSlack)
  /// Idle nodes wake at multiples of this many nanoseconds. With their own tick of 10 ms, waiting
  /// for timeouts would take much of a run's real time.
  private static let timerSlack: UInt64 = 100_000_000
  private static let turnsMax = 100_000

  init(seed: UInt64, folder: String) {
    let options = World.Options(seed: seed, hosts: Self.nodes.count)
    world = World(options)
    self.folder = folder
  }

  /// The host of a node; `nil` while it is down.
  subscript(node: Int) -> ReplicaHost? { replicas[node - 1]?.host }

  /// The hosts that are up.
  var hosts: [ReplicaHost] { replicas.compactMap { $0?.host } }

  /// The first node that believes that it leads.
  var leader: Int? {
    Self.nodes.first { self[$0]?.leader(of: 0) == NodeID(UInt32($0)) }
  }

  /// The snapshots that nodes wrote, and those that they received from a peer.
  var snapshots: (written: Int, installed: Int) {
    hosts.map(\.logStatus).reduce(retired) {
      ($0.written + Int($1.snapshotsWritten), $0.installed + Int($1.snapshotsInstalled))
    }
  }

  // MARK: Faults

  /// Starts a node from the contents of its disk.
  func start(
    _ node: Int, delegate: any ReplicaHostDelegate, machine: @escaping () -> any StateMachine
  ) {
    let peers = Self.nodes.map { (NodeID(UInt32($0)), World.address(of: $0 - 1, port: 7200)) }
    var configuration = HostConfiguration(
      cluster: "simulation", node: peers[node - 1].0, peers: .init(uniqueKeysWithValues: peers),
      peerListen: peers[node - 1].1, directory: "\(folder)/\(node)",
      groups: [GroupConfiguration(id: 0, members: peers.map(\.0))])
    configuration.timing = Self.timing
    configuration.limits.segmentBytes = Self.logBytes
    configuration.limits.logBytesTarget = Self.logBytes
    var limits = ReactorConfiguration()
    limits.poolBudgetBytes = 256 << 20
    limits.receiveBlocks = 16
    limits.connectionsMax = 64
    limits.residence = Residence(world, host: node - 1)
    world.revive(node - 1)
    var reactor: Reactor?
    do {
      let made = try Reactor(limits, logger: Self.logger)
      reactor = made
      try made.begin()
      let host = try ReplicaHost(configuration, reactor: made, logger: Self.logger) { _ in
        machine()
      }
      host.delegate = delegate
      try host.start()
      replicas[node - 1] = (made, host)
    } catch {
      reactor?.end()
      fail("node \(node) does not start: \(error)")
    }
  }

  /// Kills a node's process, or with `isSilent` its machine.
  func crash(_ node: Int, isSilent: Bool) {
    guard let (reactor, host) = replicas[node - 1] else { return }
    let log = host.logStatus
    retired.written += Int(log.snapshotsWritten)
    retired.installed += Int(log.snapshotsInstalled)
    replicas[node - 1] = nil
    world.crash(node - 1, isSilent: isSilent)
    host.abandon()
    // Its pending operations complete as cancelled, which closes their files.
    for _ in 0..<100 where reactor.isDue { try? reactor.turn() }
    reactor.end()
  }

  /// Cuts a node off from the others, or reconnects it. What was sent meanwhile is lost.
  func partition(_ node: Int, _ isCutOff: Bool) {
    for other in Self.nodes where other != node {
      world.block(from: node - 1, to: other - 1, isCutOff)
      world.block(from: other - 1, to: node - 1, isCutOff)
      if !isCutOff { world.reset(node - 1, other - 1) }
    }
  }

  /// Sets all wall clocks this far ahead of virtual time.
  func setClocks(ahead offset: Duration) {
    for node in Self.nodes { world.setClock(of: node - 1, offset: offset, drift: 0) }
  }

  // MARK: Time

  /// Submits a command in the next event loop iteration of a node that is up.
  func submit(_ command: [UInt8], at node: Int, context: RequestContext) {
    guard let (reactor, host) = replicas[node - 1] else { return }
    reactor.schedule(after: .zero) { host.write(0, context, command.rawSpan) }
  }

  /// Runs the nodes for a duration, or until `isDone` or a failure; returns `isDone()`.
  @discardableResult
  func run(for duration: Duration, until isDone: () -> Bool) -> Bool {
    let end = world.now + duration
    let reactors = replicas.compactMap { $0?.reactor }
    while failure == nil, world.now < end {
      var next = runUntilIdle(reactors, end: end)
      if next - world.now > .milliseconds(4) {
        let slots = (next.nanoseconds + Self.timerSlack - 1) / Self.timerSlack
        next = min(end, Instant(nanoseconds: slots * Self.timerSlack))
      }
      // The condition costs more than an event, so it is checked only when the nodes are waiting.
      if !world.advance(until: min(next, world.now + .milliseconds(1))) {
        if isDone() { return true }
        _ = world.advance(until: next)
      }
    }
    return isDone()
  }

  /// Runs the reactors until none has work at this instant; returns when the next timer is due.
  private func runUntilIdle(_ reactors: [Reactor], end: Instant) -> Instant {
    // Index loops, because this is the hot path and debug builds iterate ranges slowly.
    var (index, turns, next) = (0, 0, end)
    while index < reactors.count {
      let reactor = reactors[index]
      if !reactor.isDue {
        if let timer = reactor.nextTimer, timer < next { next = timer }
        index += 1
        continue
      }
      do { try reactor.turn() } catch { fail("a reactor failed: \(error)") }
      turns += 1
      if turns == Self.turnsMax { fail("livelock: nodes stay busy while time stands still") }
      if failure != nil { break }
    }
    return next
  }

  /// Stops the cluster.
  func fail(_ message: String) { failure = failure ?? message }
}

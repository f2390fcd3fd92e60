import CycladesPaxos
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesReplication

/// Three hosts in a world in memory, where time goes by only as the test says. The first leads every group
/// that it can.
final class Trio: ReplicaHostDelegate {
  let world: World
  private let folder = TemporaryFolder()
  /// A change takes effect when its host restarts.
  var configurations: [HostConfiguration]
  private let machine: (Reactor) -> any StateMachine
  private let logger: Logger
  private(set) var reactors: [Reactor] = []
  private(set) var hosts: [ReplicaHost] = []
  /// How long each command took that was done.
  private(set) var times: [Duration] = []
  /// How many commands came to an end that nobody knows.
  private(set) var unknownCount = 0
  /// What the last one was answered that was done.
  private(set) var reply: [UInt8] = []
  /// Hosts that hang, as processes do that are stopped: what is sent to them waits.
  var hanging: Set<Int> = []
  /// Further reactors that run with the hosts'.
  var extraReactors: [Reactor] = []
  /// What hosts were told past every log.
  private(set) var noticeSizes: [Int] = []
  var notices: Int { noticeSizes.count }

  /// - Parameters:
  ///   - groups: the members of each group; by default there is one, of all three.
  ///   - reactors: how many each node says that it has; the hosts are those of the first ones.
  ///   - isFounded: whether they have been running for a while, or not at all yet.
  ///   - machine: makes the state machine of a group, on the reactor of its host.
  init(
    _ options: World.Options, groups: [[NodeID]] = [[1, 2, 3]], limits: HostLimits = HostLimits(),
    reactors count: Int = 1, logger: Logger = quietLogger(), isFounded: Bool = true,
    foundingWait: Duration? = nil,
    machine: @escaping (Reactor) -> any StateMachine = { _ in Counter() }
  ) throws {
    world = World(options)
    self.machine = machine
    self.logger = logger
    let nodes = (0..<3).map { NodeID(UInt32($0 + 1)) }
    let addresses = (0..<3).map { World.address(of: $0, port: 7200) }
    let path = folder.path
    configurations = nodes.indices.map { index in
      var configuration = HostConfiguration(
        cluster: "test", node: nodes[index],
        peers: .init(uniqueKeysWithValues: zip(nodes, addresses)),
        peerListen: addresses[index], directory: "\(path)/\(index)",
        groups: groups.enumerated().map {
          GroupConfiguration(id: UInt32($0.offset), members: $0.element)
        })
      configuration.limits = limits
      configuration.foundingWait = foundingWait
      configuration.share = HostShare(count: count)
      return configuration
    }
    for index in nodes.indices {
      reactors.append(try makeReactor(index))
      hosts.append(try makeHost(index))
    }
    guard isFounded else { return }
    try run(for: .seconds(2))
    #expect(hosts[0].leader(of: 0) == 1)
  }

  func makeReactor(_ index: Int) throws -> Reactor {
    var limits = ReactorConfiguration()
    limits.poolBudgetBytes = 64 << 20
    limits.receiveBlocks = 16
    limits.residence = Residence(world, host: index)
    let reactor = try Reactor(limits, logger: quietLogger())
    try reactor.begin()
    return reactor
  }

  private func makeHost(_ index: Int) throws -> ReplicaHost {
    let reactor = reactors[index]
    let host = try ReplicaHost(
      configurations[index], reactor: reactor, logger: logger
    ) { [machine] _ in machine(reactor) }
    host.delegate = self
    try host.start()
    return host
  }

  /// Gives a host that was stopped a folder in which nothing is left of a group but what it promised, and that
  /// it has forgotten what it accepted up to a slot.
  func forget(_ index: Int, after slot: Slot, promising ballot: Ballot) throws {
    try FileManager.default.removeItem(atPath: configurations[index].directory)
    let data = try DataFolder(configurations[index])
    data.superblock.content.groups[0] = GroupMark(promised: ballot, forgotten: slot)
    try data.superblock.storeNow()
    data.close()
  }

  /// What is in the folder of a host that is stopped, for when others are lost.
  func loss(at index: Int, lost: Set<NodeID>) throws -> QuorumLoss {
    try QuorumLoss(configurations[index], lost: lost, logger: quietLogger()) { _ in Counter() }
  }

  /// Removes the folder of a host that is stopped.
  func wipe(_ index: Int) throws {
    try FileManager.default.removeItem(atPath: configurations[index].directory)
  }

  /// Makes a copy of the folder of a host; `isBack` puts it in the folder's place instead, when the host is stopped.
  func copyFolder(of index: Int, isBack: Bool = false) throws {
    let folder = configurations[index].directory
    let paths = isBack ? (folder + "-copy", folder) : (folder, folder + "-copy")
    if isBack { try FileManager.default.removeItem(atPath: folder) }
    try FileManager.default.copyItem(atPath: paths.0, toPath: paths.1)
  }

  /// Starts a host again that was stopped, with what is in its folder.
  func restart(_ index: Int) throws { hosts[index] = try makeHost(index) }

  /// Ends a host as its process dies, or with `isSilent` its machine, and starts it again at once.
  func crash(_ index: Int, isSilent: Bool) throws {
    world.crash(index, isSilent: isSilent)
    hosts[index].abandon()
    for _ in 0..<100 where reactors[index].isDue { try reactors[index].turn() }
    reactors[index].end()
    world.revive(index)
    reactors[index] = try makeReactor(index)
    try restart(index)
  }

  func run(for duration: Duration) throws {
    let end = world.now + duration
    while world.now < end {
      let running =
        reactors.indices.filter { !hanging.contains($0) }.map { reactors[$0] } + extraReactors
      while let reactor = running.first(where: \.isDue) { try reactor.turn() }
      let next = running.compactMap(\.nextTimer).min() ?? end
      _ = world.advance(until: min(end, next))
    }
  }

  /// Submits a command that adds 1, or a query, at a host, in a turn of its reactor.
  func submit(isWrite: Bool = true, at host: Int = 0, group: UInt32 = 0, padding: Int = 0) {
    reactors[host].schedule(after: .zero) { [self] in
      let context = RequestContext(a: world.now.nanoseconds, b: 0)
      if isWrite {
        let command = bytes(1) + [UInt8](repeating: 0, count: padding)
        hosts[host].write(group, context, command.rawSpan)
      } else {
        hosts[host].read(group, context, RawSpan())
      }
    }
  }

  func noticed(_ notice: RawSpan, from peer: NodeID) { noticeSizes.append(notice.byteCount) }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if outcome == .unknown { unknownCount += 1 }
    guard case .done = outcome else { return }
    self.reply = [UInt8](copying: reply)
    times.append(world.now - Instant(nanoseconds: context.a))
  }

  /// What a host has applied to a group's counter.
  func count(_ group: UInt32, at host: Int) -> UInt64? {
    (hosts[host].machine(of: group) as? Counter)?.value
  }

  func stop() throws {
    for host in hosts { host.stop() }
    try run(for: .milliseconds(100))
    for reactor in reactors + extraReactors { reactor.end() }
  }
}

package import CycladesPaxos
import CycladesTransport

/// What a host does for the releases of an app whose typed state it replicates.
final class HostedApp {
  let upgrader: AppUpgrader
  /// `nil` unless the node supports a version above both floors.
  let gate: ReleaseGate?
  /// `nil` unless the machines can have runs.
  let runs: RunStore?
  let fence: LostNodeFence
  let encodings: EncodingScheduler
  let forks: ForkSeeder
  private(set) var announcement: AppAnnouncement
  /// Those that began with another `FoundingSource`.
  var conflictingFounders: Set<NodeID> = []
  private let history: AppHistory
  private unowned let host: ReplicaHost
  private var firstSnapshots = FirstSnapshots()
  private var finalSnapshots: FinalSnapshots?

  /// - Parameters:
  ///   - groups: What recovery has found in the log.
  ///   - snapshots: The slot of each group's snapshot, 0 for none.
  init(
    _ settings: AppSettings, groups: [RecoveredGroup], snapshots: [Slot], host: ReplicaHost
  ) throws(ReplicationError) {
    self.host = host
    let isFolderNew = groups.allSatisfy(\.index.isEmpty) && snapshots.allSatisfy { $0 == 0 }
    let machine = host.makeMachine(0)
    let latest = host.configuration.supportedVersion
    gate =
      latest <= AppSettings.runsVersion
      ? nil
      : ReleaseGate(
        version: latest, flag: settings.requiresLatestVersion, isFolderNew: isFolderNew, host: host)
    runs = machine is any RunMachine || machine is any MultiShardMachine ? RunStore(host) : nil
    forks = ForkSeeder(host)
    upgrader = AppUpgrader(settings, gate: gate, host: host)
    encodings = EncodingScheduler(host)
    announcement = AppAnnouncement(
      version: settings.version, holdsVersion: settings.holdsVersion.isSet)
    fence = LostNodeFence(settings, isFolderNew: isFolderNew, host: host)
    history = try AppHistory(
      settings, machine: machine, folder: host.folder, isFolderNew: isFolderNew,
      groups: groups, snapshots: snapshots, reactor: host.reactor, logger: host.logger)
  }

  /// `nil` for a group that does not hold the app's state.
  func history(of group: Int) -> AppHistory? { group < history.settings.groupCount ? history : nil }

  func start() throws(ReplicationError) { try history.start() }

  func stop() {
    history.stop()
    forks.stop()
    runs?.stop()
  }

  var versionFloor: UInt32 { runs == nil ? AppSettings.clusterVersion : AppSettings.runsVersion }

  func leaderChanged(of replica: Group) { gate?.open(ifFounding: replica) }

  func tick(_ now: UInt64) {
    history.tick(
      now: now, isDiskShort: host.snapshots.space.isShort,
      machine: { host.member($0).flatMap { $0.rebuild == nil ? $0.app : nil } },
      covered: host.snapshots.covered)
    upgrader.tick(now)
    gate?.share()
    runs?.tick(now)
    forks.tick()
    fence.tick()
    firstSnapshots.tick(now, host.snapshots)
    encodings.tick(digesting: &history.digesting)
    announce()
  }

  private func announce() {
    let settings = history.settings
    settings.isEncoding.set(encodings.isBusy, by: host.configuration.share)
    let current = AppAnnouncement(
      version: settings.version, needsVersionEntry: settings.needsVersionEntry.isSet,
      isEncoding: settings.isEncoding.isSet, holdsVersion: settings.holdsVersion.isSet)
    guard current != announcement else { return }
    announcement = current
    for peer in host.peerDirectory.ids { host.resendHello(to: peer) }
  }

  func offerFirstSnapshot(_ group: Int, through slot: Slot, to peer: NodeID) {
    firstSnapshots.request(group, through: slot, for: peer, now: host.now)
  }

  fileprivate func stopHost(_ done: @escaping () -> Void) {
    finalSnapshots = finalSnapshots ?? FinalSnapshots(host)
    // The completion keeps the host alive until then.
    finalSnapshots?.whenStopped { [host = host as ReplicaHost] in withExtendedLifetime(host, done) }
  }
}

extension ReplicaHost {
  /// What a node says of its app; `nil` if it is not connected.
  func appAnnouncement(of other: NodeID) -> AppAnnouncement? {
    if other == node { return app?.announcement }
    guard let peer = peerDirectory.status(of: other), peer.isConnected else { return nil }
    return handshake.lastHello(of: other)?.app
  }

  /// Accepts clients on the peer port, for the groups below `groupCount`.
  package func serveClients(groupCount: Int, _ handler: @escaping ClientGateway.Handler) {
    if isStopping { return }
    peerDirectory.serve(
      ClientGateway(reactor, cluster: cluster, groupCount: groupCount, handler: handler))
  }

  /// `machine(of:)` for an app's group, as an object, which is much cheaper to cast.
  package func appMachine(of group: UInt32) -> AnyObject? {
    group < replicas.count ? replicas[Int(group)]?.app : nil
  }

  /// The ballot under which this node leads a group.
  package func ballot(leading group: UInt32) -> Ballot? {
    isStopping ? nil : member(Int(group)).flatMap { $0.leads ? $0.core.ballot : nil }
  }

  /// The leader of a group as this node's replica knows it; `nil` also without a replica.
  package func leader(ofReplica group: UInt32) -> NodeID? { knownLeader(of: Int(group)) }

  /// Whether every node that can take part in the cluster knows this release's app formats. It
  /// becomes true at a different time on each node, so `apply` must not depend on it: log a command
  /// that switches formats, and that older releases cannot decode.
  package var allRunCurrentRelease: Bool { app?.gate?.isOpen ?? false }

  package var ballastByteCount: Int { folder.ballast?.byteCount ?? 0 }

  package var runStatus: RunStatus { app?.runs?.status ?? RunStatus() }

  package func runCounters(of shard: UInt32) -> RunCounters {
    app?.runs?.counters[Int(shard)] ?? RunCounters()
  }

  /// Stops like `stop()`, with a snapshot of an app's states, and then calls `done`.
  package func stop(_ done: @escaping () -> Void) {
    if let app { return app.stopHost(done) }
    stop()
    done()
  }

  /// Has the app version also wait for nodes that are no members of a group, and while `nodes`
  /// returns `nil`.
  package func holdAppVersion(for nodes: @escaping () -> [NodeID]?) {
    app?.upgrader.otherNodes = nodes
  }
}

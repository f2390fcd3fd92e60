package import CycladesPaxos
package import CycladesTransport
package import Logging

/// Disaster recovery: continues with one node's data after a quorum is permanently lost.
///
/// It works on the folder of a stopped node. Each group that has lost its quorum gets a new
/// history: everything this node has accepted counts as decided, the resulting state becomes a
/// snapshot, and this node is the only member until others are added.
///
/// **This may lose acknowledged writes**, because a quorum may have decided entries that this node
/// never saw. It is safe only if the other nodes are gone for good; otherwise there would be two
/// histories (split brain). So the folder records the lost nodes and refuses them. They can come
/// back with empty folders, under new node IDs.
///
/// A sole member that cannot read all of its log is stuck too. Recovering with no lost nodes
/// truncates its history at the damage.
package struct QuorumLoss {
  /// The state of one group in this folder.
  package struct GroupReport: Sendable, Hashable {
    /// What recovery will do, or did, with the group.
    package enum Fate: Sendable, Hashable {
      /// This node has no replica of the group.
      case absent
      /// A quorum survives, as far as this node knows, so the group is left unchanged.
      case hasQuorum
      /// The group continues with this node's data.
      case goesOn
      /// This node is its only member already.
      case isAlone
      /// This node's state of the group is corrupt and cannot be used.
      case isLost
      /// Other members survive too, but too few for a quorum.
      case hasOtherSurvivors([NodeID])
    }

    /// The group's number.
    package var id: UInt32
    /// Its members, as this node knows them.
    package var membership: Membership
    /// The last slot accepted here.
    package var last: Slot
    /// The last slot known to be decided.
    package var commit: Slot
    /// The number of unreadable slots. All writes from the first of them on are lost.
    package var unreadable: Int
    /// What recovery does with the group.
    package var fate: Fate
  }

  private let configuration: HostConfiguration
  private let lost: Set<NodeID>
  private let folder: DataFolder
  private let pool = BufferPool(budgetBytes: 1 << 40)
  private let cluster: UInt64
  private var states: [RecoveredState?] = []
  private var history: AppHistory?
  private var promised: [Ballot]
  private var forgotten: [Slot]
  private var segments: [String]
  /// One for each group of the cluster.
  private var reports: [GroupReport] = []
  /// The groups of the cluster; on a node with several reactors, those of this folder's reactor.
  package var groups: [GroupReport] { reports.filter { configuration.share.has($0.id) } }

  /// Reads the folder of a stopped node. Repairs what a start would repair, and changes nothing
  /// else.
  ///
  /// - Parameters:
  ///   - configuration: The configuration that the node runs with.
  ///   - lost: The nodes that will not come back.
  ///   - logger: Receives reports of damage.
  ///   - makeMachine: Creates the initial state of a group, as for a host.
  package init(
    _ configuration: HostConfiguration, lost: Set<NodeID>, logger: Logger,
    makeMachine: (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    try self.init(configuration, lost: lost, reactor: nil, logger: logger, makeMachine: makeMachine)
  }

  /// - Parameter reactor: That of the calling thread, which the replay of an app's log needs.
  package init(
    _ configuration: HostConfiguration, lost: Set<NodeID>, reactor: Reactor?, logger: Logger,
    makeMachine: (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    try configuration.validate()
    guard !lost.contains(configuration.node) else {
      throw ReplicationError(
        .badConfiguration,
        "node \(configuration.node) is the node being recovered: remove it from the lost "
          + "nodes")
    }
    guard try Files.names(in: configuration.directory).contains(Superblock.name) else {
      throw ReplicationError(
        .foreignFolder, "\(configuration.directory) is not a Cyclades data folder")
    }
    self.configuration = configuration
    self.lost = lost
    cluster = configuration.clusterHash
    folder = try DataFolder(configuration)
    var files = try SnapshotRecovery(folder, cluster: cluster, logger: logger)
    var loaded: [LoadedSnapshot?] = []
    let groups = configuration.groups + folder.superblock.content.addedGroups
    for group in groups {
      loaded.append(try files.load(group.id) { makeMachine(group.id) })
    }
    let log = try LogRecovery.run(
      folder, cluster: cluster, snapshots: loaded.map { $0?.stored.slot ?? 0 })
    defer { for segment in log.segments { Files.close(segment.descriptor) } }
    promised = log.groups.map(\.promised)
    forgotten = log.groups.map { max($0.forgotten, $0.isDropped ? 1 : $0.index.last) }
    segments = log.segments.map(\.path)
    if let app = configuration.app, let reactor {
      history = try AppHistory(
        app, machine: makeMachine(0), folder: folder, isFolderNew: false, groups: log.groups,
        snapshots: loaded.map { $0?.stored.slot ?? 0 }, reactor: reactor, logger: logger)
    }
    for (index, group) in groups.enumerated() {
      var found = log.groups[index]
      let commit = min(found.commit, found.index.last)
      // Treat every accepted entry as decided, as far as the log is readable.
      found.commit = found.index.last
      let start =
        loaded[index]?.state
        ?? SnapshotAssembly.State(machine: makeMachine(group.id), head: SnapshotHead())
      let history = history(of: index)
      // Its fork has not happened, or not here.
      if group.isForked, loaded[index] == nil { found.isDropped = true }
      if loaded[index] == nil {
        try history?.prepare(start.machine, hasEntries: !found.index.isEmpty)
      }
      let state =
        found.isDropped
        ? nil
        : try RecoveredState(
          start, found, group, segments: log.segments, cluster: cluster, pool: pool,
          history: history)
      if let failure = (state?.machine as? any AppMachine)?.failure { throw failure }
      // Entries not known to be decided still need a quorum of the earlier memberships.
      let memberships = state?.memberships(after: commit) ?? [group.schedule.current]
      let isEmpty = loaded[index] == nil && found.index.isEmpty
      let unreadable = found.index.holes.count
      let fate: GroupReport.Fate =
        if !configuration.share.has(group.id) {
          .absent
        } else if found.isDropped {
          found.isStateLost ? .isLost : .absent
        } else {
          fate(memberships, unreadable, isEmpty: isEmpty)
        }
      reports.append(
        GroupReport(
          id: group.id, membership: memberships.last!, last: found.index.last, commit: commit,
          unreadable: unreadable, fate: fate))
      states.append(state)
    }
  }

  private func history(of index: Int) -> AppHistory? {
    index < configuration.app?.groupCount ?? 0 ? history : nil
  }

  /// A group's state in this folder, with all accepted and readable entries applied.
  package struct Copy {
    /// The state.
    package let machine: any StateMachine
    /// The ballot of the last entry; zero if the snapshot covers everything, which is then decided.
    package let ballot: Ballot
    /// The last applied slot.
    package let applied: Slot
  }

  /// This folder's state of a group; `nil` if it has none or the group belongs to another reactor.
  package func copy(of group: UInt32) -> Copy? {
    guard let index = reports.firstIndex(where: { $0.id == group }), let state = states[index],
      configuration.share.has(group), state.paxos.applied > 0
    else { return nil }
    return Copy(machine: state.machine, ballot: state.lastBallot, applied: state.paxos.applied)
  }

  private func fate(
    _ memberships: [Membership], _ unreadable: Int, isEmpty: Bool
  ) -> GroupReport.Fate {
    let node = configuration.node
    let voters = Set(memberships.flatMap(\.members).filter(\.kind.votes).map(\.id))
    if !memberships.flatMap(\.members).contains(where: { $0.id == node }) { return .absent }
    // No other node has the entries that a sole voter cannot read.
    if voters == [node] { return unreadable > 0 ? .goesOn : .isAlone }
    let haveQuorum = memberships.allSatisfy { membership in
      membership.members.count { $0.kind.votes && !lost.contains($0.id) } >= membership.quorum
    }
    if haveQuorum { return .hasQuorum }
    if isEmpty && !voters.contains(node) { return .absent }
    let others = voters.subtracting(lost).subtracting([node]).sorted()
    return others.isEmpty ? .goesOn : .hasOtherSurvivors(others)
  }

  /// Gives the groups that lost their quorum a new history, with this node as the only member.
  ///
  /// It is safe to run again after an interruption at any point.
  package mutating func recover() throws(ReplicationError) {
    var all = [self]
    defer { self = all[0] }
    try Self.recover(&all)
  }

  /// As `recover()`, for the folders of all reactors of a node.
  package static func recover(_ folders: inout [QuorumLoss]) throws(ReplicationError) {
    let reports = folders.flatMap(\.reports)
    for group in reports {
      if case .hasOtherSurvivors(let others) = group.fate {
        throw ReplicationError(
          .notDone,
          "group \(group.id) has other surviving members "
            + "(\(others.map(\.description).joined(separator: ", "))): choose the node whose "
            + "data to keep, and list the others as lost")
      }
    }
    guard reports.contains(where: { $0.fate == .goesOn }) else {
      throw ReplicationError(
        .notDone, "no group in this folder has lost its quorum: nothing was changed")
    }
    let isCopy = folders.contains { $0.folder.identity.isCopy }
    if isCopy, let group = reports.first(where: { $0.fate == .hasQuorum }) {
      throw ReplicationError(
        .notDone,
        "group \(group.id) still has a quorum, and "
          + "\(BootID.refusal(of: folders[0].configuration.node))"
      )
    }
    // Fence the lost nodes before anything else changes.
    for loss in folders {
      // No node is left that knew the folder at a later generation.
      loss.folder.superblock.content.identity.isCopy = false
      try loss.fenceLostNodes()
    }
    if folders[0].configuration.app != nil { try skipAhead(&folders) }
    for index in folders.indices { try folders[index].startNewHistory() }
  }

  /// Refuses the lost nodes from now on, and changes no group.
  package func fenceLostNodes() throws(ReplicationError) {
    var identity = folder.identity
    if configuration.app == nil {
      identity.declaredLost.formUnion(lost)
      for node in lost { identity.peers[node] = nil }
    } else {
      // Earlier releases would ignore the epochs.
      identity.requiredVersion = max(identity.requiredVersion, AppSettings.clusterVersion)
      for node in lost {
        identity.epochs.vacate(node)
        // A replacement must not be taken for the first folder of its ID, which may have voted.
        identity.peers[node] = identity.peers[node] ?? .max
      }
    }
    folder.superblock.content.identity = identity
    try folder.superblock.storeNow()
  }

  private mutating func startNewHistory() throws(ReplicationError) {
    for index in reports.indices where states[index] != nil && reports[index].fate != .absent {
      if reports[index].fate == .goesOn {
        let next = reports[index].membership.number + 1
        reports[index].membership = Membership(
          number: next,
          members: [Member(id: configuration.node, incarnation: folder.identity.incarnation)])
        states[index]!.paxos.schedule = MembershipSchedule(current: reports[index].membership)
        // No node can restore the slots that this one once dropped, so the history skips them.
        reports[index].last = max(reports[index].last, states[index]!.paxos.forgotten)
      } else if reports[index].fate == .hasQuorum {
        continue
      }
      try writeSnapshot(index)
      reports[index].commit = reports[index].last
    }
    try removeLog()
  }

  private func writeSnapshot(_ index: Int) throws(ReplicationError) {
    let state = states[index]!
    let slot = reports[index].last
    let id = SnapshotID(
      group: reports[index].id, slot: slot, number: .random(in: 1...UInt64.max))
    let head = SnapshotHead(
      logTime: state.logTime, schedule: state.paxos.schedule, sessions: state.sessions,
      chain: state.chain, runs: state.machine.namedRuns)
    try folder.writeSnapshot(id, head) { try state.machine.snapshot().readAll($0) }
  }

  /// Removes the log if the new snapshots cover all groups. A group that still has a quorum needs
  /// the log, and fetches its lost slots from the other members.
  private func removeLog() throws(ReplicationError) {
    guard !reports.contains(where: { $0.fate == .hasQuorum }) else { return }
    for index in reports.indices {
      let mark = folder.superblock.content.groups[index]
      folder.superblock.content.groups[index].promised = max(mark.promised, promised[index])
      let isKept = reports[index].fate == .goesOn || reports[index].fate == .isAlone
      // Only this tells the next start that there was a state, so it must not begin empty.
      if !isKept {
        folder.superblock.content.groups[index].forgotten = max(mark.forgotten, forgotten[index])
      }
      folder.superblock.content.groups[index].last = isKept ? reports[index].last : 0
      folder.superblock.content.groups[index].commit = isKept ? reports[index].last : 0
      folder.superblock.content.groups[index].firstHole = nil
    }
    folder.superblock.content.position = LogPosition()
    try folder.superblock.storeNow()
    for path in segments { try Files.remove(path) }
    try Files.syncFolder(folder.path)
  }
}

// MARK: - Apps

extension QuorumLoss {
  /// More slots and elections than a survivor can have missed.
  package static let slotGap: Slot = 1 << 40
  private static let roundGap: UInt64 = 1 << 24

  /// The founders, and the peers that this folder has met.
  package var knownNodes: Set<NodeID> {
    Set(folder.identity.peers.keys).union(folder.identity.founders ?? [])
  }

  /// The nodes that an earlier recovery declared lost, and that are not replaced.
  package var vacantNodes: [NodeID] { folder.identity.epochs.vacant }

  /// The addresses that a `Replica` has stored.
  package var addresses: [NodeID: String] { folder.identity.addresses.mapValues(\.text) }

  /// The machine from which a group's new history would begin.
  package func machine(of group: UInt32) -> (any StateMachine)? { states[Int(group)]?.machine }

  /// Decides which of several survivors continues a group. The others keep their replicas, until the
  /// new history replaces them.
  package mutating func assign(_ group: UInt32, to node: NodeID) {
    reports[Int(group)].fate = node == configuration.node ? .goesOn : .hasQuorum
  }

  /// Has a group of which no replica is left continue here, with a new machine.
  package mutating func reset(_ group: UInt32, to machine: any StateMachine)
    throws(ReplicationError)
  {
    let index = Int(group)
    try history(of: index)?.prepare(machine, hasEntries: false)
    states[index] = try RecoveredState(
      SnapshotAssembly.State(machine: machine, head: SnapshotHead()),
      RecoveredGroup(index: SlotIndex()), configuration.groups[index], segments: [],
      cluster: cluster, pool: pool)
    reports[index].fate = .goesOn
  }

  /// Starts the group of a fork as a running node would, unless its founders can do that themselves.
  ///
  /// - Parameter machine: A new machine of the group.
  package mutating func begin(_ seed: ForkSeed, in machine: any StateMachine)
    throws(ReplicationError)
  {
    let (fork, index) = (seed.fork, Int(seed.fork.group))
    let membership = Membership(number: 0, members: fork.founders)
    let fate = fate([membership], 0, isEmpty: false)
    if fate == .hasQuorum || fate == .absent { return }
    states[index] = try RecoveredState(
      seed.state(in: machine, runs: seed.linkRuns(into: folder.path)),
      RecoveredGroup(commit: fork.slot, index: SlotIndex(base: fork.slot)),
      configuration.groups[index], segments: [], cluster: cluster, pool: pool)
    reports[index] = GroupReport(
      id: fork.group, membership: membership, last: fork.slot, commit: fork.slot, unreadable: 0,
      fate: fate == .isAlone ? .goesOn : fate)
  }

  /// This node, as the only founder of a group.
  package var ownMember: Member {
    Member(id: configuration.node, incarnation: folder.identity.incarnation)
  }

  /// Reads the runs of a shard whose group has no other replica; `nil` if they are intact. Call
  /// `discardDamage` with it.
  package func salvage(_ own: ShardRuns, in group: UInt32) throws -> RunSalvage? {
    guard [.goesOn, .isAlone].contains(reports[Int(group)].fate) else { return nil }
    return try RunSalvage(own.machine.runs)
  }

  /// Has a shard continue with what is readable of its runs. The old files stay until the next start.
  package mutating func discardDamage(
    of own: ShardRuns, in group: UInt32, _ salvage: RunSalvage, keeping isKept: RunSalvage.Filter
  ) throws {
    let id = SnapshotID(run: salvage.info, of: own.shard)
    var (salvage, run) = (salvage, Run?.none)
    try folder.writeSnapshot(id, nil) {
      run = try salvage.merge(fold: own.machine.fold, keeping: isKept, $0)
    }
    run!.attach(to: folder.path(of: id))
    own.machine.runs = RunSet([run!])
    reports[Int(group)].fate = .goesOn
  }

  /// Begins the new histories beyond all slots and ballots of the old ones. So fencing tokens keep
  /// rising, and a replica that is left elsewhere can only catch up by a snapshot.
  private static func skipAhead(_ folders: inout [QuorumLoss]) throws(ReplicationError) {
    // Of all groups, because one that is reset has none of its own.
    let slot = folders.flatMap(\.forgotten).reduce(0, max) + slotGap
    let round = folders.flatMap(\.promised).map(\.round).reduce(0, max) + roundGap
    for (position, loss) in folders.enumerated() {
      for index in loss.reports.indices where loss.reports[index].fate == .goesOn {
        folders[position].reports[index].last = slot
        loss.folder.superblock.content.groups[index].promised = Ballot(
          round: round, node: loss.configuration.node)
      }
      try loss.folder.superblock.storeNow()
    }
  }
}

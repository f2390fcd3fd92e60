import CycladesOperations
public import CycladesPaxos
package import CycladesReplication
package import CycladesState
public import CycladesStateMachine

extension Sharded {
  /// Continues the shards that have lost their quorum for good from a stopped node's copies, and those
  /// with one replica past a corrupt log. Stop all survivors, call it on each, and start them.
  ///
  /// **Acknowledged commands that this node lacks are lost.** The lost nodes are removed, and can
  /// rejoin only with empty data folders. The call is idempotent, so repeat it after a crash.
  ///
  /// - Parameters:
  ///   - initial: As for `start`.
  ///   - shards: As for `start`; by default that of the data folder.
  ///   - replicationFactor: As for `start`; by default that of the data folder.
  ///   - configuration: As for `start`.
  ///   - lost: The nodes whose data is gone, the same on all survivors; none for a corrupt log.
  ///   - resetting: The ``RecoveryReport/missingShards`` that begin again with the initial state. Pass
  ///     them on one survivor only.
  /// - Returns: What may be lost, which is also logged.
  /// - Throws: With no data changed: `notDone` if a lost node answers or no quorum is lost, and
  ///   `folderBusy` if the node runs.
  @discardableResult
  public static func recover(
    _ initial: State, shards: Int? = nil, replicationFactor: Int? = nil,
    _ configuration: ReplicatedConfiguration, lost: Set<NodeID>, resetting: [Int] = []
  ) async throws(ReplicationError) -> RecoveryReport {
    try await recover(
      initial, shards, replicationFactor, configuration, lost, resetting, amend: { _, _, _ in })
  }

  /// Gives up what a shard's damaged runs held, if it has any.
  package typealias DamageHandler =
    @Sendable (
      TypedMachine<State>, _ shard: UInt32, _ group: UInt32, inout QuorumLoss, _ time: UInt64
    ) throws
    -> RecoveryReport.Damage?

  /// - Parameter amend: Changes the state with which a shard continues, given the number of shards
  ///   and the time in milliseconds since 1970.
  package static func recover(
    _ initial: State, _ shards: Int?, _ replicationFactor: Int?,
    _ configuration: ReplicatedConfiguration, _ lost: Set<NodeID>, _ resetting: [Int],
    discardDamage: DamageHandler? = nil,
    amend: @escaping @Sendable (inout State, Int, UInt64) -> Void
  ) async throws(ReplicationError) -> RecoveryReport {
    try initial.checkInitial()
    let resolved = try await configuration.resolved()
    let stored = try FolderRecovery.settings(of: configuration.directory, .sharded)
    let founders = stored.founders ?? resolved.founders
    // `applied` refuses a folder without these settings.
    let found = ShardSettings(fingerprint: stored.initialState, founders: founders)
    let settings = ShardSettings(
      shards: shards ?? found?.shards ?? 1,
      replicationFactor: replicationFactor ?? found?.replicationFactor ?? 1, founders: founders,
      sharesGroups: State.self is any RunOwner.Type && found?.sharesGroups == true)
    var host = try settings.applied(
      to: resolved.host(founders: settings.founders), appVersion: State.appVersion,
      acceptsChangedResults: configuration.acceptsChangedResults)
    host.share = HostShare(count: configuration.reactors)
    let makeShard = { @Sendable (_: UInt32) -> TypedMachine<State> in
      let machine = TypedMachine(
        initial, appVersion: 1, skipping: configuration.skippedCommands, cursor: TrapReport.cursor()
      )
      machine.releaseVersion = configuration.appVersion ?? State.appVersion
      return machine
    }
    let makeMachine = { @Sendable (group: UInt32) -> any StateMachine in
      if group == settings.mapGroup { return TypedMachine(settings.foundingMap) }
      return settings.machine(of: group, makeShard: makeShard)
    }
    return try await FolderRecovery.run(
      configuration, resolved, host, shards: settings.shards, lost: lost, makeMachine: makeMachine
    ) { recovery in
      if settings.sharesGroups { try recovery.completeForks(State.self, settings, makeMachine) }
      try recovery.survey(settings)
      if settings.sharesGroups { try recovery.forkMissingGroups(State.self, makeMachine) }
      try recovery.reset(Set(resetting)) { [layout = recovery.layout] group -> any StateMachine in
        guard settings.sharesGroups else { return makeShard(group) }
        return ShardGroup(group, founding: layout, makeShard: makeShard)
      }
      for group in 0..<UInt32(recovery.layout.groupCount) {
        guard let discardDamage else { break }
        for (shard, machine) in recovery.shards(State.self, of: group) {
          let time = recovery.time
          guard let damage = try discardDamage(machine, shard, group, &recovery[group], time) else {
            continue
          }
          recovery.report.damage.append(damage)
        }
      }
      let earlierGaps = recovery.assessment.groups.map(\.last).reduce(0, max) / QuorumLoss.slotGap
      for group in recovery.assessment.groups(with: .goesOn) {
        let machine = recovery[group].machine(of: group)
        (machine as? TypedMachine<ShardMap>)?.amend {
          $0.giveUp(lost, survivor: configuration.node)
        }
        for (id, shard) in recovery.shards(State.self, of: group) {
          shard.amend { amend(&$0, settings.shards, recovery.time) }
          guard shard.runsAppCode else { continue }
          // A reset shard has forgotten the positions that earlier recoveries and restores skipped.
          let isReset = recovery.report.resetShards.contains(Int(id))
          for _ in 0...(isReset ? earlierGaps : 0) { shard.effects.skipEventIndices() }
        }
      }
    }
  }
}

extension FolderRecovery {
  /// The machines of the shards that a group serves.
  fileprivate func shards<State>(_: State.Type, of group: UInt32) -> [(
    id: UInt32, machine: TypedMachine<State>
  )] {
    let machine = self[group].machine(of: group)
    guard let shared = machine as? ShardGroup<State> else {
      return (machine as? TypedMachine<State>).map { [(group, $0)] } ?? []
    }
    return shared.shards.compactMap { id in shared.machine(of: id).map { (id, $0) } }
  }

  /// Finds out which groups exist, and starts those whose forks were logged here but have not begun.
  fileprivate mutating func completeForks<State: ReplicatedState>(
    _: State.Type, _ settings: ShardSettings, _ makeMachine: (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    let map = (self[settings.mapGroup].machine(of: settings.mapGroup) as? TypedMachine<ShardMap>)?
      .state
    var count = settings.layout(in: map ?? settings.foundingMap).groupCount
    for group in 0..<settings.mapGroup {
      guard let machine = self[group].machine(of: group) as? ShardGroup<State> else { continue }
      count = max(count, machine.groupCount)
      for fork in machine.forks where self[fork.group].machine(of: fork.group) == nil {
        try self[fork.group].begin(machine.seed(of: fork), in: makeMachine(fork.group))
      }
    }
    layout = ShardLayout(shardCount: settings.shards, groupCount: count)
  }

  /// Continues a group of which no replica is left from its parent here, if that has missed the fork.
  fileprivate mutating func forkMissingGroups<State: ReplicatedState>(
    _: State.Type, _ makeMachine: (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    for group in report.missingShards.map({ UInt32($0) })
    where (1..<layout.groupCount).contains(Int(group)) {
      let parent = ShardLayout.parent(of: group)
      guard let machine = self[parent].machine(of: parent) as? ShardGroup<State>, machine.has(group)
      else { continue }
      let slot = max(1, assessment.groups.first { $0.id == parent }?.last ?? 0)
      let fork = Fork(group: group, slot: slot, logTime: time, founders: [self[group].ownMember])
      try self[group].begin(machine.seed(of: fork), in: makeMachine(group))
      report.missingShards.removeAll { [layout] in layout.group(of: UInt32($0)) == group }
    }
  }

  /// Finds the other survivors and the missing shards, and decides which groups continue here.
  fileprivate mutating func survey(_ settings: ShardSettings) throws(ReplicationError) {
    let mapGroup = settings.mapGroup
    let unheld = assessment.groups(with: .absent) + assessment.groups(with: .isLost)
    let machine = unheld.contains(mapGroup) ? nil : self[mapGroup].machine(of: mapGroup)
    let listed = (machine as? TypedMachine<ShardMap>)?.state.nodes ?? []
    let addresses = Dictionary(uniqueKeysWithValues: listed.map { (NodeID($0.id), $0.address) })
    try checkLostNodes(stored: addresses)
    try checkNeed()
    let known =
      machine == nil ? self[0].knownNodes.subtracting(self[0].vacantNodes) : Set(addresses.keys)
    let others = known.subtracting(report.lost + [report.node])
    if !report.lost.isEmpty { report.otherSurvivors = others.sorted() }

    // Survivors cannot compare their copies, so all choose by the same rule.
    for group in assessment.groups {
      guard case .hasOtherSurvivors(let holders) = group.fate else { continue }
      let votes = group.membership.members.contains { $0.id == report.node && $0.kind.votes }
      let chosen = votes ? min(report.node, holders[0]) : holders[0]
      self[group.id].assign(group.id, to: chosen)
    }
    if others.isEmpty, machine == nil {
      let map = ShardMap(founders: [report.node], replicationFactor: settings.replicationFactor)
      try self[mapGroup].reset(mapGroup, to: TypedMachine(map))
    }

    // The plan as it was before an earlier call drained the lost nodes.
    var nodes = listed
    for index in nodes.indices { nodes[index].isLeaving = false }
    let plan = (machine as? TypedMachine<ShardMap>).map {
      settings.plan(for: $0.state, nodes: nodes)
    }
    let missing = unheld.filter {
      $0 != mapGroup
        && (others.isEmpty || plan?.members[Int($0)].contains(where: others.contains) == false)
    }
    report.missingShards = missing.flatMap(layout.shards).map { Int($0) }.sorted()
  }

  fileprivate mutating func reset(_ shards: Set<Int>, _ makeMachine: (UInt32) -> any StateMachine)
    throws(ReplicationError)
  {
    for shard in shards.sorted() where !report.resetShards.contains(shard) {
      let group = (0..<layout.shardCount).contains(shard) ? layout.group(of: UInt32(shard)) : nil
      guard let group, report.missingShards.contains(shard) else {
        // An earlier call has reset it.
        if assessment.groups.contains(where: { $0.id == group && $0.fate == .isAlone }) { continue }
        throw refusal(
          .badConfiguration,
          "`resetting` has shard \(shard), but the missing shards are \(report.missingShards)")
      }
      let all = layout.shards(of: group).map { Int($0) }
      guard shards.isSuperset(of: all) else {
        throw refusal(
          .badConfiguration,
          "`resetting` has shard \(shard), and so needs all shards of its group: \(all)")
      }
      try self[group].reset(group, to: makeMachine(group))
      report.missingShards.removeAll(where: all.contains)
      report.resetShards = (report.resetShards + all).sorted()
    }
  }
}

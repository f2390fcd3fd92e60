import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

/// The steps of recovery that all kinds of app share. Only `finish` changes the data.
struct FolderRecovery {
  var report: RecoveryReport
  /// In milliseconds since 1970.
  let time: UInt64
  /// One for each reactor.
  private var folders: [QuorumLoss] = []
  /// The groups of the shards, as far as this node knows.
  var layout: ShardLayout
  private let configuration: ReplicatedConfiguration
  private let host: HostConfiguration
  private let options: ReactorConfiguration
  private let lost: Set<NodeID>

  /// The settings that a data folder was created with.
  static func settings(of directory: String, _ kind: FolderKind) throws(ReplicationError) -> (
    founders: [NodeID]?, initialState: UInt64
  ) {
    try kind.check(directory)
    guard let stored = try HostConfiguration.stored(in: directory) else {
      throw ReplicationError(
        .foreignFolder,
        "\(directory) has no data to recover: set `directory` to a survivor's data folder (not done)"
      )
    }
    return stored
  }

  /// Reads a node's folders, lets `prepare` decide and amend what continues, and recovers that. All of
  /// it blocks, so it has a thread of its own.
  static func run(
    _ configuration: ReplicatedConfiguration, _ resolved: ReplicaConfiguration,
    _ host: HostConfiguration, shards: Int, lost: Set<NodeID>,
    makeMachine: @escaping @Sendable (UInt32) -> any StateMachine,
    prepare: @escaping @Sendable (inout FolderRecovery) throws -> Void
  ) async throws(ReplicationError) -> RecoveryReport {
    let outcome = Lock<Result<RecoveryReport, any Error>>(.failure(ReplicationError.cancelled))
    let thread = try resolved.startThread(logger: configuration.logger) { _ in }
    thread.mailbox.post { reactor in
      let result = Result {
        var recovery = FolderRecovery(
          report: RecoveryReport(node: host.node, lost: lost.sorted()),
          time: reactor.wallClockMilliseconds,
          layout: ShardLayout(shardCount: shards, groupCount: shards),
          configuration: configuration, host: host, options: resolved.reactor, lost: lost)
        try recovery.read(on: reactor, makeMachine)
        try prepare(&recovery)
        try recovery.finish(shards: shards)
        return recovery.report
      }
      outcome.withLock { $0 = result }
      reactor.stop()
    }
    await thread.finished()
    return try outcome.withLock { $0 }.mapError {
      $0 as? ReplicationError ?? ReplicationError(.ioFailed, "\($0)")
    }.get()
  }

  var assessment: LossAssessment {
    LossAssessment(folders, lost: lost) { $0 < layout.groupCount || $0 >= layout.shardCount }
  }

  /// The folder of a group's reactor.
  subscript(group: UInt32) -> QuorumLoss {
    get { folders[Int(group) % folders.count] }
    _modify { yield &folders[Int(group) % folders.count] }
  }

  func refusal(_ code: ReplicationError.Code, _ reason: String) -> ReplicationError {
    ReplicationError(code, "node \(host.node) was not recovered (not done): \(reason)")
  }

  private mutating func read(on reactor: Reactor, _ makeMachine: (UInt32) -> any StateMachine)
    throws(ReplicationError)
  {
    _ = try SharedFolder.check(host)
    // Before the folder is opened, which repairs it.
    try checkSilence(at: configuration.peers)
    configuration.logger.notice("reading the data folder for a recovery")
    do {
      for index in 0..<host.share.count {
        folders.append(
          try QuorumLoss(
            host.forReactor(index), lost: lost, reactor: reactor, logger: configuration.logger,
            makeMachine: makeMachine))
      }
    } catch {
      guard error.code == .folderBusy else { throw error }
      throw refusal(.folderBusy, "\(host.directory) is in use; stop the node first")
    }
  }

  /// Throws if a lost node is unknown, or answers at the address that the cluster has stored for it.
  func checkLostNodes(stored addresses: [NodeID: String]) throws(ReplicationError) {
    let known = Set(addresses.keys).union(configuration.peers.keys).union(self[0].knownNodes)
      .union(self[0].vacantNodes).union(assessment.groups.flatMap(\.membership.members).map(\.id))
    if let stranger = lost.subtracting(known).min() {
      throw refusal(
        .badConfiguration,
        "`lost` has node \(stranger), but the known nodes are \(LossAssessment.list(known.sorted()))"
      )
    }
    try checkSilence(at: addresses.filter { !$1.isEmpty && $1 != configuration.peers[$0] })
  }

  private func checkSilence(at addresses: [NodeID: String]) throws(ReplicationError) {
    let names = addresses.filter { lost.contains($0.key) }
    if names.isEmpty { return }
    let answering = try host.nodes(
      answeringAt: names, reactor: options, logger: configuration.logger)
    if let node = answering.members.intersection(lost).min() {
      throw refusal(
        .notDone,
        "node \(node) is in `lost`, but still answers. If it has its data, take it out of `lost`; "
          + "otherwise stop it until this node runs again")
    }
    // An expired certificate looks like a lost quorum, while the other nodes go on serving.
    for (node, address) in names.sorted(by: { $0.key < $1.key }) {
      guard let reason = answering.tlsFailures[node] else { continue }
      throw refusal(
        .notDone,
        "node \(node) is in `lost`, but may still run: \(address) answers (\(reason)). Set `secret` or "
          + "`tls` to what the nodes accept, or stop what listens there")
    }
  }

  /// Throws if the cluster can do without the lost nodes, unless that is due to an earlier call.
  func checkNeed() throws(ReplicationError) {
    guard assessment.obstacle == .quorumSurvives, !lost.isSubset(of: self[0].vacantNodes) else {
      return
    }
    throw refusal(
      .notDone,
      "a quorum is left without \(assessment.lostNodes). Start the others, and use `add` and "
        + "`remove`. A node that has lost its data folder belongs in `lost` too")
  }

  private mutating func finish(shards: Int) throws(ReplicationError) {
    let logger = configuration.logger
    for group in assessment.groups where group.fate == .goesOn && group.id < shards {
      if report.resetShards.contains(Int(group.id)) { continue }
      let kept = folders.copy(of: group.id)?.applied ?? 0
      for shard in layout.shards(of: group.id) {
        logger.info("shard \(shard): \(LossAssessment.describe(group))")
        report.recovered.append(
          .init(shard: Int(shard), keptThrough: kept, discardedEntries: Int(group.last - kept)))
      }
    }
    report.recovered.sort { $0.shard < $1.shard }
    if assessment.recoversAnyGroup { try QuorumLoss.recover(&folders) }
    logger.warning("\(report)")
  }
}

import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Submits clients' commands to the shards that own their keys, or redirects cluster clients with
/// MOVED.
///
/// A method that returns `Bool` returns false when the command must wait; the connection then
/// offers it again.
final class Router {
  let returned: ReturnedCommands
  let sequencer: CommandSequencer
  private let cluster: ClusterView
  private let host: any ShardHost
  private let upgrades: ShardUpgrades
  private let clients: Clients
  private let admission: Admission
  private var handovers = Handovers()
  private(set) var leadership = LeadershipHistory()
  private var probes = LeaderProbes()
  /// Makes the IDs of this reactor's connections unique in the cluster.
  private let tagBase: UInt64
  private let entryBytesMax = Knobs.current.entryBytesMax

  init(_ clients: Clients, admission: Admission) {
    self.clients = clients
    self.admission = admission
    cluster = clients.cluster
    host = cluster.host
    upgrades = cluster.upgrades
    tagBase = cluster.reactor.random()
    sequencer = CommandSequencer(clients)
    returned = ReturnedCommands(cluster, statistics: clients.statistics, sequencer: sequencer)
  }

  func connectionClosed(_ client: ClientConnection) { sequencer.connectionClosed(client) }

  func iterationEnding() { sequencer.startQueues() }

  func leadershipChanged(_ group: UInt32) {
    let leader = host.leader(of: group)
    handovers.changed(group, hasLeader: leader != nil, cluster.reactor.now)
    leadership.changed(group, leads: leader == cluster.id, cluster.reactor.now)
  }

  func slotsChanged(_ completedSplits: [SlotTable.Split]) {
    if completedSplits.isEmpty { return }
    for split in completedSplits {
      leadership.moved(from: UInt32(split.source), to: UInt32(split.target), cluster.reactor.now)
      for client in clients.byAge {
        client.order.recordSplit(from: UInt32(split.source), to: UInt32(split.target))
      }
    }
    returned.resubmitWaiting()
  }

  // MARK: - Finding the shard

  /// Submits a data command to the shard or shards of its keys.
  func route(_ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection)
    -> Bool
  {
    if cluster.isUnsharded, client.port == .plain, case .shard = command.scope {
      return submit(command, arguments, to: .shard(0), for: client)
    }
    guard client.port == .cluster, command.hasKeySpec else {
      return route(command, arguments, for: client, toAllShards: client.port == .plain)
    }
    guard let destination = clusterDestination(command, arguments, for: client) else { return true }
    return submit(command, arguments, to: destination, for: client)
  }

  /// Submits a command to the shards that it concerns.
  ///
  /// - Parameter toAllShards: if false, a keyless read or a scan covers only the shards that this
  ///   node leads.
  func route(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection,
    toAllShards: Bool
  ) -> Bool {
    if toAllShards, command.scope != .scan {
      let destination = plainDestination(command, arguments)
      if command.hasKeySpec { return submit(command, arguments, to: destination, for: client) }
      return submit(.write, to: .severalShards, for: client) {
        Databases.marking(
          PackedCommand.pack(command, arguments, client.session.version), client.database)
      } != nil
    }
    let version = client.session.version
    let route =
      command.scope == .scan && !toAllShards
      ? cluster.table.route(command, arguments, version) { listsKeys(of: UInt32($0), to: client) }
      : cluster.table.route(command, arguments, version)
    switch route {
    case .shard(let shard):
      return submit(command, arguments, to: .shard(UInt32(shard)), for: client)
    case .everyShard(let join):
      return broadcast(command, arguments, join, for: client, toAllShards: toAllShards)
    case .packed(let shard, let query):
      let spansShards = toAllShards && !cluster.isUnsharded
      return submit(
        .unloggedRead, to: spansShards ? .severalShards : .shard(UInt32(shard)), for: client
      ) {
        Databases.marking(query, client.database)
      } != nil
    case .nothing:
      client.respond { $0.appendScanEnd() }
      return true
    case .parts, .crossSlot, .server:
      preconditionFailure("a server command, or one with keys, is not routed by its scope")
    }
  }

  /// Where a command's keys are; `nil` after an error or a redirect.
  func destination(
    of command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  )
    -> Destination?
  {
    client.port == .cluster
      ? clusterDestination(command, arguments, for: client)
      : plainDestination(command, arguments)
  }

  private func plainDestination(_ command: Command, _ arguments: borrowing Arguments) -> Destination
  {
    if cluster.isUnsharded { return .shard(0) }
    guard command.hasKeySpec, let shard = cluster.frozen.commonShard(command, arguments),
      !command.hasPatterns(arguments)
    else { return .severalShards }
    return .shard(UInt32(shard))
  }

  /// Where this node may submit a cluster client's command; `nil` after CROSSSLOT or a
  /// redirect.
  func clusterDestination(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Destination? {
    guard let slot = SlotTable.commonSlot(command, arguments) else {
      client.reject { Refusals.crossSlot(&$0) }
      return nil
    }
    let group = UInt32(cluster.frozen.table.shard(of: slot))
    // After READONLY any node serves reads; they are still linearizable.
    guard client.session.isReadOnly && command.isReadOnly || !redirects(client, group, slot) else {
      return nil
    }
    // Clients cannot know which keys are kept together, so this node forwards those.
    if cluster.table.keptPatterns.isEmpty || !command.hasKeys { return .shard(group) }
    return cluster.table.commonShard(command, arguments).map { .shard(UInt32($0)) }
      ?? .severalShards
  }

  /// Rejects a cluster client's command with MOVED or CLUSTERDOWN unless this node leads the group.
  ///
  /// During a handover, and while the leader's client address is unknown, the command is forwarded
  /// instead.
  func redirects(_ client: ClientConnection, _ group: UInt32, _ slot: KeySlot) -> Bool {
    guard let leader = host.leader(of: group) else {
      if handovers.isUnderWay(group, cluster.reactor.now) { return false }
      client.reject { Refusals.noLeader(&$0) }
      return true
    }
    guard leader != cluster.id, let address = cluster.directory.address(of: leader, for: .cluster)
    else { return false }
    client.reject { Refusals.moved(to: address, slot: slot, &$0) }
    probes.ask(host, group, cluster.reactor.now)
    return true
  }

  /// The node that cluster clients are told to ask for a shard: its leader, or else a member that
  /// may become it.
  func advertisedNode(for shard: Int) -> NodeID {
    if let leader = host.leader(of: UInt32(shard)) { return leader }
    let members = cluster.plannedMembers(of: shard)
    // This node is preferred, because it then knows that it was advertised.
    if members.contains(cluster.id) {
      leadership.advertised(UInt32(shard), cluster.reactor.now)
      return cluster.id
    }
    return members.first { cluster.directory.isConnected(to: $0) } ?? members[0]
  }

  /// Whether this node lists a shard's keys to a cluster client, which asks every node for its own.
  ///
  /// That includes shards which it led when the client may have read the topology. So a key may be
  /// listed by two nodes, but none is missed.
  private func listsKeys(of group: UInt32, to client: ClientConnection) -> Bool {
    host.leader(of: group) == cluster.id
      || leadership.mayBeExpected(group, connectedAt: client.connectedAt)
  }

  // MARK: - Submitting

  private func submit(
    _ command: Command, _ arguments: borrowing Arguments, to destination: Destination,
    for client: ClientConnection
  ) -> Bool {
    let kind = ProgramOrder.Kind(command)
    let version = client.session.version
    let byteCount = PackedCommand.byteCount(arguments)
    if byteCount > entryBytesMax
      || command.flags.contains(.script) && (admission.exhausted != nil || client.database > 0)
    {
      return submit(kind, to: destination, for: client) {
        var packed = Databases.marking(
          PackedCommand.pack(command, arguments, version), client.database)
        if admission.exhausted != nil { PackedCommand.noteShortage(in: &packed) }
        return packed
      } != nil
    }
    let owner = destination
    let isPipelined =
      !cluster.isUnsharded && followsOtherShards(owner, for: client) && command.isPipelinable
    let destination = isPipelined ? .severalShards : owner
    guard let isWrite = usesLog(kind, to: destination, for: client) else { return false }
    // Count the value that the command creates too, or a whole pipeline would run before memory is
    // checked.
    let claimed = command.claimedByteCount(of: arguments)
    var pending = client.pendingCommand(
      for: destination, isWrite: isWrite, byteCount: byteCount + claimed)
    if pending.isThrottled, claimed > 0 || command.copiesValues {
      let stored = cluster.localBytes(ofKeysOf: command, arguments)
      pending.growth += command.copiesValues ? stored : -min(stored, claimed)
    }
    let id = RequestID(sequence: client.replies.expect(pending))
    let isAuthored = client.flags.contains(.noLoop) && kind == .write
    if isPipelined, !isAuthored, byteCount <= Pipeline.itemBytesMax {
      client.began(pending)
      sequencer.append(
        of: client, in: owner.group ?? UInt32(cluster.frozen.shard(of: arguments[1]))
      ) { run in
        run.pipeline.items.append(sized: command, arguments.dropFirst(1), version)
        run.add(id.context(of: client.connection), .init(isRead: command.isValidatable), to: owner)
      }
      return true
    }
    guard case .shard(let group) = destination, !isAuthored else {
      submit(PackedCommand.pack(command, arguments, version), pending, id, for: client)
      return true
    }
    client.began(pending)
    let context = id.context(of: client.connection)
    if isWrite { upgrades.precedeWrite(to: group) }
    host.submit(
      command, arguments, version, to: group, isWrite: isWrite, tag: tag(for: client, in: group),
      context)
    return true
  }

  /// Whether a command should join a pipeline across shards, instead of waiting for it.
  private func followsOtherShards(_ destination: Destination, for client: ClientConnection) -> Bool
  {
    guard case .shard(let group) = destination else { return true }
    return client.hasStrictOrder
      && (client.order.sequencedCount > 0
        || client.order.directCount > client.order.pendingCount(in: group)
        || client.isPipelining && client.pipelinesAcrossShards)
  }

  /// Adds a script call or a MULTI block to the connection's pipeline across shards. Returns its
  /// sequence; `nil` if there is no such pipeline, or it must run alone.
  ///
  /// - Parameter source: that of a call by digest.
  func pipeline(
    to destination: Destination, for client: ClientConnection,
    source: CommandQueue.ScriptDigest? = nil, _ packed: () -> [UInt8]
  ) -> UInt64? {
    guard !cluster.isUnsharded, client.port == .plain,
      client.isPipelining || client.submittedCount > 0,
      followsOtherShards(destination, for: client),
      !client.flags.contains(.noLoop), !admission.isRestricted
    else { return nil }
    let bytes = packed()
    guard let traits = cluster.coordinator.traits(of: bytes.rawSpan) else { return nil }
    let pending = client.pendingCommand(for: .severalShards, isWrite: true, byteCount: bytes.count)
    let sequence = client.replies.expect(pending)
    client.began(pending)
    sequencer.append(of: client, in: destination.group) {
      let context = RequestID(sequence: sequence).context(of: client.connection)
      $0.append(bytes, source, context, traits, to: destination)
    }
    return sequence
  }

  /// The tag of a command that has just begun. A single shard has no locks, and needs none.
  @inline(__always)
  private func tag(for client: ClientConnection, in group: UInt32) -> ConnectionTag? {
    guard !cluster.isUnsharded else { return nil }
    return ConnectionTag(
      connection: tagBase &+ client.id, isFirst: client.order.pendingCount(in: group) == 1)
  }

  /// Submits a packed command. Returns its sequence, or `nil` if it must wait.
  func submit(
    _ kind: ProgramOrder.Kind, to destination: Destination, for client: ClientConnection,
    _ packed: () -> [UInt8]
  ) -> UInt64? {
    guard let isWrite = usesLog(kind, to: destination, for: client) else { return nil }
    let bytes = packed()
    if bytes.count > entryBytesMax, kind != .unloggedRead,
      let group = destination.group
    {
      return upload(bytes, to: group, for: client)
    }
    let pending = client.pendingCommand(for: destination, isWrite: isWrite, byteCount: bytes.count)
    let sequence = client.replies.expect(pending)
    submit(bytes, pending, RequestID(sequence: sequence), for: client)
    return sequence
  }

  /// The sequencer keeps the connection's later commands from overtaking the pieces.
  private func upload(_ bytes: [UInt8], to group: UInt32, for client: ClientConnection) -> UInt64 {
    let pending = client.pendingCommand(for: .severalShards, isWrite: true, byteCount: bytes.count)
    let sequence = client.replies.expect(pending)
    client.began(pending)
    sequencer.append(
      client.authored(bytes),
      RequestID(sequence: sequence).context(of: client.connection), of: client, uploadTarget: group)
    return sequence
  }

  /// Submits a command whose reply the connection already expects.
  func submit(
    _ bytes: [UInt8], _ pending: PendingCommand, _ id: RequestID, for client: ClientConnection
  ) {
    client.began(pending)
    let context = id.context(of: client.connection)
    let bytes = pending.isWrite ? client.authored(bytes) : bytes
    guard case .shard(let group) = pending.destination else {
      return sequencer.append(bytes, context, of: client)
    }
    if pending.isWrite { upgrades.precedeWrite(to: group) }
    host.submit(
      bytes, to: group, isWrite: pending.isWrite, tag: tag(for: client, in: group), context)
  }

  /// Whether a command goes through the log; `nil` after pausing the connection to keep its program
  /// order.
  @inline(__always)
  func usesLog(_ kind: ProgramOrder.Kind, to destination: Destination, for client: ClientConnection)
    -> Bool?
  {
    var kind = kind
    if kind == .read, case .shard(let group) = destination, upgrades.logsReads(of: group) {
      kind = .write
    }
    let path = client.order.path(
      for: destination, kind, isStrict: !cluster.isUnsharded && client.hasStrictOrder)
    guard path == .hold else { return path == .write }
    client.pauseReading(.order(destination, kind))
    return nil
  }

  /// Submits a keyless command, such as FLUSHALL, to every shard.
  ///
  /// A cluster client adds up the DBSIZE of all nodes, so each counts only the shards that it
  /// leads. KEYS covers the same shards as SCAN.
  private func broadcast(
    _ command: Command, _ arguments: borrowing Arguments, _ join: Command.Join,
    for client: ClientConnection, toAllShards: Bool
  ) -> Bool {
    var groups = cluster.table.shards.map { UInt32($0) }
    if !toAllShards, command.isReadOnly {
      groups.removeAll {
        join == .concatenate ? !listsKeys(of: $0, to: client) : host.leader(of: $0) != cluster.id
      }
    }
    let version = client.session.version
    let packed = Databases.marking(PackedCommand.pack(command, arguments, version), client.database)
    return scatter(
      command, groups.map { ($0, []) },
      into: ReplyJoin(join, version, seed: cluster.reactor.random()), for: client
    ) { cluster.bounded(packed, for: groups[$0]) }
  }

  /// Submits all parts of a command to their groups, or none if one of them must wait.
  private func scatter(
    _ command: Command, _ shares: [(group: UInt32, keys: [Int])], into join: ReplyJoin,
    for client: ClientConnection, packed: (Int) -> [UInt8]
  ) -> Bool {
    var parts: [Gather.Part] = []
    var commands: [[UInt8]] = []
    let kind = ProgramOrder.Kind(command)
    for (group, keys) in shares {
      guard let isWrite = usesLog(kind, to: .shard(group), for: client) else { return false }
      let command = packed(parts.count)
      let pending = client.pendingCommand(
        for: .shard(group), isWrite: isWrite, byteCount: command.count)
      parts.append(Gather.Part(pending: pending, keys: keys))
      commands.append(command)
    }
    guard !parts.isEmpty else {
      client.respond { join.finish(into: &$0) }
      return true
    }
    let sequence = client.replies.expect(Gather(join, parts: parts))
    for (index, part) in parts.enumerated() {
      submit(commands[index], part.pending, RequestID(sequence: sequence, part: index), for: client)
    }
    return true
  }
}

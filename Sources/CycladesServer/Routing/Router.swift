import CycladesReplication
import CycladesStore
import CycladesTransport

extension Client {
  /// Sends a data command to the shard or shards that hold its keys; false when it must wait.
  func route(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    if !command.flags.isDisjoint(with: [.blocking, .script]) {
      guard command.isBlocking else { return evaluate(command, arguments) }
      if command.mayWait(arguments) { return pop(command, arguments) }
    }
    return routeToKeys(command, arguments)
  }

  func routeToKeys(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    if port == .cluster, command.keys != nil {
      return routeInCluster(command, arguments)
    }
    return routeToShards(command, arguments, amongAll: port == .plain)
  }

  /// Carries out CYCLADES ALL command [argument ...], a command that concerns all shards, as on the plain
  /// port; false when it must wait.
  func askAll(_ arguments: borrowing Arguments) -> Bool {
    guard arguments.count > 2 else {
      answer { $0.appendError("ERR wrong number of arguments for 'cyclades|all' command") }
      return true
    }
    let request = arguments.dropFirst(2)
    guard let command = known(request) else { return true }
    switch command.scope {
    case .everyShard, .scan: return routeToShards(command, request, amongAll: true)
    default:
      answer { $0.appendError("ERR the command '\(command.name)' does not concern all shards") }
      return true
    }
  }

  /// Sends a command to the shards that it concerns; one without keys that only reads, or scans, to those
  /// that are this node's unless it is to be `amongAll`.
  private func routeToShards(
    _ command: Command, _ arguments: borrowing Arguments, amongAll: Bool
  ) -> Bool {
    switch command.scope == .scan && !amongAll
      ? scanOwn(command, arguments) : node.table.route(command, arguments, session.version)
    {
    case .shard(let shard):
      return submit(command, arguments, to: UInt32(shard))
    case .parts(let parts, let join):
      return split(command, arguments, parts, join)
    case .everyShard(let join):
      return spread(command, arguments, join, amongAll: amongAll)
    case .packed(let shard, let query):
      return submit(.unloggedRead, to: UInt32(shard)) { inDatabase(query) } != nil
    case .nothing:
      answer { $0.appendScanEnd() }
      return true
    case .crossSlot:
      reject { Refusals.crossShard(&$0) }
      return true
    case .server:
      preconditionFailure("a server command is not routed")
    }
  }

  private func scanOwn(_ command: Command, _ arguments: borrowing Arguments) -> Route {
    node.table.route(command, arguments, session.version) { listsKeys(of: UInt32($0)) }
  }

  /// Whether this node lists the keys of a shard to a cluster client, which asks every node for its own: those
  /// that it leads, or led when the client may have looked at the cluster. So keys may come from two nodes, but
  /// none is missing.
  private func listsKeys(of group: UInt32) -> Bool {
    node.host.leader(of: group) == node.id
      || node.tenures.mayCount(group, connectedAt: connectedAt)
  }

  /// As a node of a Redis cluster: all keys in one slot, and MOVED for what another node leads.
  private func routeInCluster(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard let group = clusterGroup(command, arguments) else { return true }
    return submit(command, arguments, to: group)
  }

  /// The group to which a command on the cluster port may be submitted here; when there is none, the
  /// client is told whom to ask.
  func clusterGroup(_ command: Command, _ arguments: borrowing Arguments) -> UInt32? {
    guard let slot = SlotTable.commonSlot(command, arguments) else {
      reject { Refusals.crossSlot(&$0) }
      return nil
    }
    let group = UInt32(node.table.shard(of: slot))
    // After READONLY a client may read anywhere; the read is linearizable all the same.
    if session.isReadOnly, command.isReadOnly { return group }
    return isLedElsewhere(group, slot) ? nil : group
  }

  /// Whether another node, or none, leads a group; the client is told whom to ask.
  ///
  /// While the leader is about to change, or has not said yet where clients reach it, what is
  /// submitted here gets to it.
  func isLedElsewhere(_ group: UInt32, _ slot: KeySlot) -> Bool {
    guard let leader = node.host.leader(of: group) else {
      if node.handovers.isUnderWay(group, node.reactor.now) { return false }
      reject { Refusals.noLeader(&$0) }
      return true
    }
    guard leader != node.id, let address = node.directory.address(of: leader, for: .cluster) else {
      return false
    }
    reject { Refusals.moved(to: address, slot: slot, &$0) }
    node.inquiries.ask(node.host, group, node.reactor.now)
    return true
  }

  private func submit(
    _ command: Command, _ arguments: borrowing Arguments, to group: UInt32
  ) -> Bool {
    let kind = ProgramOrder.Kind(command)
    if command.flags.contains(.script), node.memory.isShort || database > 0 {
      return submit(kind, to: group) {
        var packed = inDatabase(PackedCommand.pack(command, arguments, session.version))
        if node.memory.isShort { PackedCommand.noteShortage(in: &packed) }
        return packed
      } != nil
    }
    let passage = order.passage(for: group, kind)
    guard passage != .hold else {
      pauseReading(.order(group: group, kind))
      return false
    }
    // What it makes of a value counts as well, or a pipeline would be over before memory is looked at.
    let duty = duty(
      of: group, isWrite: passage == .write,
      byteCount: PackedCommand.byteCount(arguments) + command.claimedByteCount(of: arguments))
    let context = Ticket(sequence: replies.expect(duty)).context(of: connection)
    began(duty)
    node.host.submit(command, arguments, session.version, duty, context)
    return true
  }

  /// Submits packed bytes; the number of the reply, or `nil` when the client must wait.
  func submit(
    _ kind: ProgramOrder.Kind, to group: UInt32, _ packed: () -> [UInt8]
  ) -> UInt64? {
    let passage = order.passage(for: group, kind)
    guard passage != .hold else {
      pauseReading(.order(group: group, kind))
      return nil
    }
    let bytes = packed()
    let duty = duty(of: group, isWrite: passage == .write, byteCount: bytes.count)
    let sequence = replies.expect(duty)
    began(duty)
    let context = Ticket(sequence: sequence).context(of: connection)
    if duty.isWrite {
      node.host.write(group, context, bytes.rawSpan)
    } else {
      node.host.read(group, context, bytes.rawSpan)
    }
    return sequence
  }

  /// Sends each shard its share of a command over keys of several shards.
  private func split(
    _ command: Command, _ arguments: borrowing Arguments, _ shares: [Route.Part],
    _ join: Command.Join
  ) -> Bool {
    let version = session.version
    let keyCount = shares.reduce(0) { $0 + $1.keys.count }
    return gather(
      command, shares.map { (UInt32($0.shard), $0.keys) },
      into: ReplyJoin(join, version, keyCount: keyCount)
    ) { PackedCommand.part(command, arguments, positions: shares[$0].positions, version) }
  }

  /// Sends a whole command, such as FLUSHALL, to every shard.
  ///
  /// A cluster client asks every node for its DBSIZE and adds the answers up: there, a node counts what it
  /// leads, and nothing twice. With KEYS it is as with SCAN.
  private func spread(
    _ command: Command, _ arguments: borrowing Arguments, _ join: Command.Join, amongAll: Bool
  ) -> Bool {
    var groups = node.table.shards.map { UInt32($0) }
    if !amongAll, command.isReadOnly {
      groups.removeAll {
        join == .concatenate ? !listsKeys(of: $0) : node.host.leader(of: $0) != node.id
      }
    }
    let packed = inDatabase(PackedCommand.pack(command, arguments, session.version))
    return gather(
      command, groups.map { ($0, []) }, into: ReplyJoin(join, session.version, keyCount: 0)
    ) { node.wide(packed, for: groups[$0]) }
  }

  /// Sends the parts of one command to their groups, or none of them when one must wait.
  private func gather(
    _ command: Command, _ shares: [(group: UInt32, keys: [Int])], into join: ReplyJoin,
    packed: (Int) -> [UInt8]
  ) -> Bool {
    var parts: [Gather.Part] = []
    var commands: [[UInt8]] = []
    let kind = ProgramOrder.Kind(command)
    for (group, keys) in shares {
      let passage = order.passage(for: group, kind)
      guard passage != .hold else {
        pauseReading(.order(group: group, kind))
        return false
      }
      let command = packed(parts.count)
      let duty = duty(of: group, isWrite: passage == .write, byteCount: command.count)
      parts.append(Gather.Part(duty: duty, keys: keys))
      commands.append(command)
    }
    guard !parts.isEmpty else {
      answer { join.finish(into: &$0) }
      return true
    }
    let sequence = replies.expect(Gather(join, parts: parts))
    for (index, part) in parts.enumerated() {
      began(part.duty)
      let context = Ticket(sequence: sequence, part: index).context(of: connection)
      let bytes = commands[index]
      if part.duty.isWrite {
        node.host.write(part.duty.group, context, bytes.rawSpan)
      } else {
        node.host.read(part.duty.group, context, bytes.rawSpan)
      }
    }
    return true
  }
}

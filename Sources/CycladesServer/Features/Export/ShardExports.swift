import CycladesReplication
import CycladesStore
import CycladesTransport

/// CYCLADES EXPORT shard, then CYCLADES EXPORT NEXT until it answers null: a consistent copy of one
/// shard in parts, for a backup, while commands go on.
///
/// The first is answered by the shard's leader with the number of keys, as an integer, once a read of
/// the shard has shown that it still leads: so the copy holds every write that was acknowledged
/// before. Each part is one of the shard's snapshot. A connection has one copy at a time, which ends
/// with it, with the next one, or after a minute without a request; and it yields to a snapshot that
/// the node cannot put off any longer: NEXT then answers TRYAGAIN, and the shard is to be exported again.
///
/// The copy is on the reactor that has the shard; a client of another one asks for each part there.
///
/// CYCLADES EXPORT HOLD has this node begin no more writes of its clients, until CYCLADES EXPORT RELEASE: copies that
/// are begun while all nodes hold are of one moment. A hold ends by itself after half a second, and RELEASE answers 1
/// only if it had not.
extension Client {
  /// Carries out CYCLADES EXPORT; false when it must wait.
  func export(_ arguments: borrowing Arguments) -> Bool {
    if arguments.count == 3, arguments.equals(2, "NEXT") {
      exportNext()
      return true
    }
    if arguments.count == 3, arguments.equals(2, "HOLD") {
      onAllReactors { [id] node in
        node.hold(for: id)
        return true
      }
      return true
    }
    if arguments.count == 3, arguments.equals(2, "RELEASE") {
      onAllReactors { [id] in $0.endHold(for: id) }
      return true
    }
    guard arguments.count == 3, let shard = arguments.integer(2),
      node.table.shards.contains(Int(shard))
    else {
      answer {
        $0.appendError("ERR CYCLADES EXPORT takes the number of a shard, NEXT, HOLD or RELEASE")
      }
      return true
    }
    let group = UInt32(shard)
    guard node.host.leader(of: group) == node.id else {
      answer { node.appendNotLeader(group, &$0) }
      return true
    }
    endExport()
    guard let count = Command.named(Array("dbsize".utf8).rawSpan) else {
      preconditionFailure("DBSIZE is a command")
    }
    let version = session.version
    guard
      let sequence = submit(
        .read, to: group,
        { [node] in node.wide(PackedCommand.bare(count, version), for: group) })
    else { return false }
    wait(for: .export(sequence: sequence, group: group))
    return true
  }

  /// The shard has answered, so its leader leads, and holds all that was acknowledged.
  func beginExport(_ sequence: UInt64, _ group: UInt32) {
    guard awaited?.sequence == sequence, node.clients[connection] === self else { return }
    exportedGroup = group
    withExport(of: group) {
      $0.beginExport(group, for: $1)
    } _: { [weak self] reply in
      self?.finish(sequence) { $1.append(contentsOf: reply) }
    }
  }

  private func exportNext() {
    guard let group = exportedGroup else {
      return answer { $0.appendError("ERR no shard is being exported on this connection") }
    }
    let (sequence, version) = (waitForOthers(), session.version)
    withExport(of: group) {
      $0.nextPart(for: $1, version)
    } _: { [weak self] reply in
      self?.finish(sequence) { $1.append(contentsOf: reply) }
    }
  }

  /// Lets go of the copy, if there is one.
  func endExport() {
    guard let group = exportedGroup else { return }
    exportedGroup = nil
    withExport(of: group) {
      $0.exports[$1] = nil
    } _: { _ in
    }
  }

  /// Does something on all reactors of the node, and answers 1 if each of them says yes.
  private func onAllReactors(_ body: @escaping @Sendable (StoreNode) -> Bool) {
    let sequence = waitForOthers()
    let finish: ([Bool]) -> Void = { [weak self, node] others in
      let isDone = body(node) && !others.contains(false)
      self?.finish(sequence) { $1.appendInteger(isDone ? 1 : 0) }
    }
    // Not in the middle of this client's commands: others may go on with theirs.
    guard let siblings = node.siblings else {
      return _ = reactor.schedule(after: .zero) { finish([]) }
    }
    siblings.askOthers(body, finish)
  }

  /// Does something on the reactor that has a shard, where this connection may have another id, and
  /// takes in what it answers in a later turn.
  private func withExport<Answer: Sendable>(
    of group: UInt32, _ body: @escaping @Sendable (StoreNode, ConnectionID) -> Answer,
    _ receive: @escaping (Answer) -> Void
  ) {
    guard let siblings = node.siblings, !siblings.share.has(group) else {
      let answer = body(node, connection)
      return _ = node.reactor.schedule(after: .zero) { receive(answer) }
    }
    let connection = connection.known(elsewhere: siblings.share.index)
    siblings.ask(siblings.share.owner(of: group), { body($0, connection) }, receive)
  }
}

extension StoreNode {
  /// What a connection is exporting.
  struct Export {
    let copy: ShardCopy
    var lastUse: Instant
  }

  private static let partBytes = 1 << 20
  private static let idleMax = Duration.seconds(60)

  /// Copies a shard of this reactor for a connection; the reply.
  fileprivate func beginExport(_ group: UInt32, for connection: ConnectionID) -> [UInt8] {
    compose { reply in
      guard host.leader(of: group) == id, let shard = host.shard(group) else {
        return appendNotLeader(group, &reply)
      }
      let end = table.slots(of: Int(group)).upperBound
      guard shard.endOfSlots ?? end == end else {
        return reply.appendError("TRYAGAIN the shard is just being split")
      }
      guard let copy = shard.copy() else {
        return reply.appendError("TRYAGAIN another snapshot of the shard is being read")
      }
      exports[connection] = Export(copy: copy, lastUse: reactor.now)
      endIdleExportLater(connection)
      reply.appendInteger(Int64(copy.keyCount))
    }
  }

  /// The reply with the next part of a connection's copy.
  fileprivate func nextPart(for connection: ConnectionID, _ version: RESPVersion) -> [UInt8] {
    compose { reply in
      guard let copy = exports[connection]?.copy else {
        return reply.appendError("ERR no shard is being exported on this connection")
      }
      exports[connection]?.lastUse = reactor.now
      var part = Reply()
      if copy.next(into: &part, byteCountTarget: Self.partBytes) {
        return reply.appendBulk(part.bytes)
      }
      exports[connection] = nil
      if copy.isWhole {
        reply.appendNull(version)
      } else {
        reply.appendError("TRYAGAIN the node needed a snapshot of the shard itself")
      }
    }
  }

  private func endIdleExportLater(_ connection: ConnectionID) {
    _ = reactor.schedule(after: Self.idleMax) { [weak self] in
      guard let self, let export = exports[connection] else { return }
      if reactor.now - export.lastUse >= Self.idleMax {
        exports[connection] = nil
      } else {
        endIdleExportLater(connection)
      }
    }
  }

  fileprivate func appendNotLeader(_ group: UInt32, _ reply: inout Reply) {
    guard let leader = host.leader(of: group) else { return Refusals.noLeader(&reply) }
    reply.appendError("TRYAGAIN node \(leader) leads shard \(group): ask it")
  }
}

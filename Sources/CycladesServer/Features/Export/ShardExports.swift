import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// CYCLADES EXPORT: streams a consistent copy of one shard for a backup, while commands go on.
///
///     CYCLADES EXPORT shard [first last]   the number of keys; only at the shard's leader, and only
///                                          if the shard owns exactly these slots
///     CYCLADES EXPORT NEXT                 the next part of its snapshot, or null after the last
///     CYCLADES EXPORT HOLD                 holds back writes and transactions, for 0.5 s at most
///     CYCLADES EXPORT RELEASE              ends the hold; 1 if it had not timed out
///
/// A linearizable read first confirms the leadership, so the copy has every write acknowledged
/// before. Copies that begin while all nodes hold are of one instant. A connection has one export
/// at a time, which ends with the connection, with the next export, or after an idle minute. It
/// yields to a snapshot that the node cannot postpone: NEXT then fails with TRYAGAIN, and the shard
/// must be exported again. It outlasts splits, merges and moves. ``ClusterExport`` is the client.
final class ShardExports: Feature {
  private struct Export {
    let copy: ShardCopy
    var lastUse: Instant
  }

  private let clients: Clients
  private let cluster: ClusterView
  private let admission: Admission
  private let router: Router
  private let siblings: Siblings<ShardExports>?
  /// The shard that each of this reactor's connections exports.
  private var groups = ConnectionTable<UInt32>()
  private var cuts = ConnectionTable<ConsistentCut>()
  /// The exports of this reactor's shards, also for connections of other reactors.
  private var exports: [ConnectionID: Export] = [:]

  private static let partBytes = 1 << 20
  private static let idleTimeout = Duration.seconds(60)
  private static let holdTimeout = Duration.milliseconds(500)

  init(_ clients: Clients, admission: Admission, router: Router, siblings: Siblings<ShardExports>?)
  {
    self.clients = clients
    self.admission = admission
    self.router = router
    self.siblings = siblings
    cluster = clients.cluster
  }

  /// Runs CYCLADES EXPORT. Returns false if the command must wait.
  func run(_ arguments: borrowing Arguments, for client: ClientConnection) -> Bool {
    let (isWellFormed, id) = (arguments.count == 3, client.id)
    if isWellFormed, arguments.equals(2, "NEXT") {
      sendNextPart(to: client)
    } else if isWellFormed, arguments.equals(2, "HOLD") {
      let sequence = client.waitForTask()
      let cut = ConsistentCut(cluster, atMost: Self.holdTimeout) { [weak self, weak client] in
        self?.onAllReactors(sequence, for: client) {
          $0.admission.hold(for: id, atMost: Self.holdTimeout)
          return true
        }
      }
      cuts.insert(cut, for: client.connection)
    } else if isWellFormed, arguments.equals(2, "RELEASE") {
      let sequence = client.waitForTask()
      let release: (Bool) -> Void = { [weak self, weak client] hasLasted in
        self?.onAllReactors(sequence, for: client) { $0.admission.endHold(for: id) && hasLasted }
      }
      if let cut = cuts.remove(client.connection) { cut.end(release) } else { release(false) }
    } else if isWellFormed, let shard = shard(in: arguments) {
      return confirmLeadership(of: shard, owning: nil, for: client)
    } else if arguments.count == 5, let shard = shard(in: arguments),
      let first = arguments.integer(3), let last = arguments.integer(4), first >= 0, first <= last,
      last < KeySlot.count
    {
      return confirmLeadership(of: shard, owning: Int(first)..<Int(last) + 1, for: client)
    } else {
      client.respond {
        $0.appendError("ERR CYCLADES EXPORT takes a shard ID, NEXT, HOLD or RELEASE")
      }
    }
    return true
  }

  func release() { exports = [:] }

  func connectionClosed(_ client: ClientConnection) {
    cuts.remove(client.connection)?.end()
    endExport(of: client)
  }

  // MARK: - On the client's reactor

  /// The shard that a request names, if the cluster has it. It may be spare.
  private func shard(in arguments: borrowing Arguments) -> UInt32? {
    let groupCount = cluster.map?.layout?.groupCount ?? cluster.configuration.shardGroups
    guard let shard = arguments.integer(2).flatMap(UInt32.init(exactly:)), shard < groupCount,
      shard != cluster.mapGroup
    else { return nil }
    return shard
  }

  private func confirmLeadership(
    of group: UInt32, owning named: Range<Int>?, for client: ClientConnection
  ) -> Bool {
    let slots = named ?? cluster.table.slots(of: Int(group))
    guard !slots.isEmpty, slots == cluster.table.slots(of: Int(group)) else {
      client.respond { $0.appendError(ClusterExport.layoutChanged) }
      return true
    }
    guard cluster.host.leader(of: group) == cluster.id else {
      client.respond { appendNotLeader(group, &$0) }
      return true
    }
    endExport(of: client)
    let read = PackedCommand.bare(
      Command.named(Array("dbsize".utf8).rawSpan)!, client.session.version)
    guard
      let sequence = router.submit(
        .read, to: .shard(group), for: client, { cluster.bounded(read, for: group) })
    else { return false }
    let onReply: (RawSpan) -> Void = { [self, unowned client] reply in
      // The copy could lack a committed transaction for which the read has not waited.
      let refusal = RESPReader.isError(reply) ? [UInt8](copying: reply) : nil
      // Shards may not be inspected during a completion.
      client.continueAsTask(sequence)
      cluster.reactor.schedule(after: .zero) { [weak self, weak client] in
        guard let client, client.isWaiting(for: sequence) else { return }
        if let refusal {
          return client.completeBarrier(sequence) { $1.append(contentsOf: refusal) }
        }
        self?.beginExport(of: group, owning: slots, sequence, for: client)
      }
    }
    client.wait(for: .shard(sequence: sequence, onReply: onReply))
    return true
  }

  private func beginExport(
    of group: UInt32, owning slots: Range<Int>, _ sequence: UInt64,
    for client: ClientConnection
  ) {
    groups.insert(group, for: client.connection)
    complete(sequence, for: client, onReactorOf: group) {
      $0.copy(group, owning: slots, for: $1)
    }
  }

  private func sendNextPart(to client: ClientConnection) {
    guard let group = groups[client.connection] else {
      return client.respond { $0.appendError("ERR no shard is being exported on this connection") }
    }
    let version = client.session.version
    complete(client.waitForTask(), for: client, onReactorOf: group) {
      $0.nextPart(for: $1, version)
    }
  }

  private func endExport(of client: ClientConnection) {
    guard let group = groups.remove(client.connection) else { return }
    onReactor(of: group, client.connection, { $0.exports[$1] = nil }, then: { _ in })
  }

  /// Runs `body` on all reactors, and replies 1 if it returned true on each.
  private func onAllReactors(
    _ sequence: UInt64, for client: ClientConnection?,
    _ body: @escaping @Sendable (ShardExports) -> Bool
  ) {
    let finish: ([Bool]) -> Void = { [self, weak client] others in
      let isDone = body(self) && !others.contains(false)
      client?.completeBarrier(sequence) { $1.appendInteger(isDone ? 1 : 0) }
    }
    // Never from within this client's command, since ending a hold resumes other clients.
    guard let siblings else { return _ = cluster.reactor.schedule(after: .zero) { finish([]) } }
    siblings.askOthers(body, finish)
  }

  /// Completes a client's command with the reply that `body` makes on the reactor of a shard.
  private func complete(
    _ sequence: UInt64, for client: ClientConnection, onReactorOf group: UInt32,
    _ body: @escaping @Sendable (ShardExports, ConnectionID) -> [UInt8]
  ) {
    onReactor(of: group, client.connection, body) { [weak client] reply in
      client?.completeBarrier(sequence) { $1.append(contentsOf: reply) }
    }
  }

  /// Runs `body` on the reactor of a shard, with the connection's ID there, and `receive` in a
  /// later iteration.
  private func onReactor<Answer: Sendable>(
    of group: UInt32, _ connection: ConnectionID,
    _ body: @escaping @Sendable (ShardExports, ConnectionID) -> Answer,
    then receive: @escaping (Answer) -> Void
  ) {
    guard let siblings, !siblings.share.has(group) else {
      let answer = body(self, connection)
      return _ = cluster.reactor.schedule(after: .zero) { receive(answer) }
    }
    let qualified = connection.qualified(by: siblings.share.index)
    siblings.ask(siblings.share.owner(of: group), { body($0, qualified) }, receive)
  }

  // MARK: - On the shard's reactor

  private func copy(
    _ group: UInt32, owning slots: Range<Int>, for connection: ConnectionID
  )
    -> [UInt8]
  {
    cluster.refreshSplits()
    return clients.compose { reply in
      guard cluster.host.leader(of: group) == cluster.id, let shard = cluster.host.shard(group)
      else { return appendNotLeader(group, &reply) }
      guard shard.mayOwn(exactly: slots), !wasReused(shard, Int(group)),
        slots == cluster.table.slots(of: Int(group))
      else {
        return reply.appendError(ClusterExport.layoutChanged)
      }
      guard let copy = shard.copy() else {
        return reply.appendError("TRYAGAIN another snapshot of the shard is being read")
      }
      exports[connection] = Export(copy: copy, lastUse: cluster.reactor.now)
      scheduleIdleCheck(connection)
      reply.appendInteger(Int64(copy.keyCount))
    }
  }

  /// Whether a shard was merged away and has received other slots, unknown to this reactor. Such a
  /// shard cannot tell which slots it owns.
  private func wasReused(_ shard: StoreShard, _ number: Int) -> Bool {
    guard let map = cluster.map else { return shard.arrivalRound > 0 }
    let merge = map.layout?.merges.first { $0.source == number }
    return shard.arrivalRound > merge?.round ?? map.round
  }

  private func nextPart(for connection: ConnectionID, _ version: RESPVersion) -> [UInt8] {
    clients.compose { reply in
      guard let copy = exports[connection]?.copy else {
        return reply.appendError("ERR no shard is being exported on this connection")
      }
      exports[connection]?.lastUse = cluster.reactor.now
      var part = Reply()
      if copy.next(into: &part, byteCountTarget: Self.partBytes) {
        return reply.appendBulk(part.bytes)
      }
      exports[connection] = nil
      if copy.isWhole {
        reply.appendNull(version)
      } else {
        reply.appendError("TRYAGAIN a snapshot interrupted the export; export the shard again")
      }
    }
  }

  private func scheduleIdleCheck(_ connection: ConnectionID) {
    cluster.reactor.schedule(after: Self.idleTimeout) { [weak self] in
      guard let self, let export = exports[connection] else { return }
      if cluster.reactor.now - export.lastUse >= Self.idleTimeout {
        exports[connection] = nil
      } else {
        scheduleIdleCheck(connection)
      }
    }
  }

  private func appendNotLeader(_ group: UInt32, _ reply: inout Reply) {
    guard let leader = cluster.host.leader(of: group) else { return Refusals.noLeader(&reply) }
    reply.appendError("TRYAGAIN node \(leader) leads shard \(group); export it there")
  }
}

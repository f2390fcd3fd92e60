import CycladesPaxos
package import CycladesReplication
package import CycladesState
import CycladesTransport

/// Answers the `BackupQuery`s to the shards of one reactor, and keeps their captures.
///
/// A capture is a copy-on-write copy of a state, so taking one costs the same for any size.
package final class BackupSource {
  private final class Session {
    let backup: UInt64
    let id: UInt64
    var heldUntil: Instant
    var usedAt: Instant
    var captured: (cut: AppBackup.Cut, changeCount: UInt64)?
    /// Holds the copy until `stream` takes it.
    var encoder: PartStream.Encoder?
    var stream: PartStream?

    init(_ backup: UInt64, lease: Int, on reactor: Reactor) {
      self.backup = backup
      id = reactor.random()
      usedAt = reactor.now
      heldUntil = reactor.now + .milliseconds(min(max(0, lease), BackupQuery.leaseMax))
    }

    deinit {
      // Freeing a large copy would stall the reactor.
      if let encoder = encoder.take() { Task.detached { withExtendedLifetime(encoder) {} } }
    }
  }

  private typealias Answer = (status: BackupQuery.Status, body: [UInt8])

  /// Owns this source, through its machines.
  package unowned var host: ReplicaHost?
  private let shardCount: Int
  /// By shard, oldest first.
  private var sessions: [UInt32: [Session]] = [:]
  private var isExpiryScheduled = false

  /// Each capture may come to hold a whole copy of its shard.
  private static let sessionsMax = 8

  package init(shardCount: Int) { self.shardCount = shardCount }

  package func answer<State>(
    _ query: [UInt8], _ machine: TypedMachine<State>, _ context: ApplyContext
  ) throws -> [UInt8] {
    guard let host else { return [BackupQuery.Status.pending.rawValue] }
    let answer = try answer(StateCodec.codable().decode(query), machine, context, host)
    return [answer.status.rawValue] + answer.body
  }

  private func answer<State>(
    _ query: BackupQuery, _ machine: TypedMachine<State>, _ context: ApplyContext,
    _ host: ReplicaHost
  ) throws -> Answer {
    let shard = context.group
    func use(_ id: UInt64) -> Session? {
      let session = sessions[shard]?.first { $0.id == id }
      session?.usedAt = host.reactor.now
      return session
    }
    switch query {
    case .probe: return (.done, [])
    case .capture(let backup, let lease):
      let session = open(backup, in: shard, lease: lease, host)
      if session.captured == nil {
        if session.heldUntil > host.reactor.now, host.hasEntriesInFlight(in: shard) {
          return (.pending, [])
        }
        capture(machine, context, into: session, host)
      }
      let capture = BackupQuery.Capture(id: session.id, cut: session.captured!.cut)
      return (.done, try StateCodec.codable().encode(capture))
    case .confirm(let id):
      guard let session = use(id) else { return (.gone, []) }
      session.heldUntil = host.reactor.now
      updateHold(of: shard, host)
      return (session.captured?.changeCount == machine.changeCount ? .done : .gone, [])
    case .read(let id, let index):
      guard let session = use(id) else { return (.gone, []) }
      if let encoder = session.encoder.take() {
        session.stream = try PartStream(isSimulated: host.reactor.isSimulated, encoder)
      }
      guard let stream = session.stream else { return (.gone, []) }
      return try stream.part(index).map { (.done, $0) } ?? (.pending, [])
    case .keep(let id): return (use(id) == nil ? .gone : .done, [])
    case .discard(let backup):
      sessions[shard]?.removeAll { $0.backup == backup }
      updateHold(of: shard, host)
      return (.done, [])
    }
  }

  /// A query that is sent again does not prolong the hold.
  private func open(_ backup: UInt64, in shard: UInt32, lease: Int, _ host: ReplicaHost) -> Session
  {
    if let session = sessions[shard]?.first(where: { $0.backup == backup }) { return session }
    let session = Session(backup, lease: lease, on: host.reactor)
    sessions[shard] = sessions[shard, default: []].suffix(Self.sessionsMax - 1) + [session]
    updateHold(of: shard, host)
    scheduleExpiry(on: host.reactor)
    return session
  }

  private func updateHold(of shard: UInt32, _ host: ReplicaHost) {
    host.holdProposals(
      of: shard, until: sessions[shard]?.map(\.heldUntil).max() ?? host.reactor.now)
  }

  private func capture<State>(
    _ machine: TypedMachine<State>, _ context: ApplyContext, into session: Session,
    _ host: ReplicaHost
  ) {
    let actors = machine.state as? any ActorRecordSource
    let cut = AppBackup.Cut(
      cluster: host.configuration.cluster, stateType: actors == nil ? "\(State.self)" : nil,
      appVersion: machine.appVersion, time: context.time, slot: context.slot,
      round: host.ballot(leading: context.group)?.round ?? 0)
    session.captured = (cut, machine.changeCount)
    guard let actors else {
      let snapshot = machine.snapshot() as! any DetachedSnapshot
      session.encoder = { try snapshot.forEachPart(byteCountTarget: PartStream.partBytes, $0) }
      return
    }
    session.encoder = { [effects = machine.effects.stored, shardCount] sink in
      try ActorRecordWriter.write(to: sink) {
        try actors.write(to: &$0, effects: effects, shardCount: shardCount)
      }
    }
  }

  private func scheduleExpiry(on reactor: Reactor) {
    if sessions.isEmpty || exchange(&isExpiryScheduled, with: true) { return }
    reactor.schedule(after: .seconds(1)) { [self] in
      isExpiryScheduled = false
      sessions = sessions.mapValues { $0.filter { reactor.now - $0.usedAt < BackupQuery.lifetime } }
        .filter { !$1.isEmpty }
      scheduleExpiry(on: reactor)
    }
  }
}

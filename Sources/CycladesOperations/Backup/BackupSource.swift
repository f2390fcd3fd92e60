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
    let content: BackupQuery.Content?
    var types: [String]?
    /// The group that it holds.
    let group: UInt32
    var heldUntil: Instant
    var usedAt: Instant
    var captured: (capture: BackupQuery.Capture, changeCount: UInt64)?
    /// Holds the copy until `stream` takes it.
    var encoder: PartStream.Encoder?
    var stream: PartStream?

    init(
      _ backup: UInt64, _ content: BackupQuery.Content?, of group: UInt32, lease: Int,
      on reactor: Reactor
    ) {
      self.group = group
      self.backup = backup
      self.content = content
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
  /// See `ActorRecord.outdatedTypes`.
  package var outdatedTypes: (_ shard: UInt32) -> [String]? = { _ in nil }
  private let shardCount: Int
  /// By shard, oldest first.
  private var sessions: [UInt32: [Session]] = [:]
  private var isExpiryScheduled = false

  /// Each capture may come to hold a whole copy of its shard.
  private static let sessionsMax = 8
  private static let commandBytesTarget = 1 << 20

  package init(shardCount: Int) { self.shardCount = shardCount }

  /// The answer that has a query sent again, to whichever group holds its shard then.
  package static let askAgain = [BackupQuery.Status.pending.rawValue]

  /// - Parameter context: Has the shard as its group.
  package func answer<State>(
    _ query: [UInt8], _ machine: TypedMachine<State>, in group: UInt32, _ context: ApplyContext
  ) throws -> [UInt8] {
    guard let host else { return Self.askAgain }
    let answer = try answer(StateCodec.codable().decode(query), machine, in: group, context, host)
    return [answer.status.rawValue] + answer.body
  }

  private func answer<State>(
    _ query: BackupQuery, _ machine: TypedMachine<State>, in group: UInt32, _ context: ApplyContext,
    _ host: ReplicaHost
  ) throws -> Answer {
    let shard = context.group
    func use(_ id: UInt64) -> Session? {
      let session = sessions[shard]?.first { $0.id == id }
      session?.usedAt = host.reactor.now
      return session
    }
    func begin(
      _ backup: UInt64, _ content: BackupQuery.Content?, lease: Int, types: [String]? = nil
    ) throws -> Answer {
      let session = open(backup, content, in: shard, of: group, lease: lease, host)
      if session.captured == nil {
        session.types = types
        if session.heldUntil > host.reactor.now, host.hasEntriesInFlight(in: group) {
          return (.pending, [])
        }
        capture(machine, in: group, context, into: session, host)
      }
      return (.done, try StateCodec.codable().encode(session.captured!.capture))
    }
    switch query {
    case .probe: return (.done, [])
    case .capture(let backup, let lease): return try begin(backup, nil, lease: lease)
    case .captureForArchive(let backup, let lease, let content):
      return try begin(backup, content, lease: lease)
    case .captureTypes(let backup, let lease, let types):
      return try begin(backup, nil, lease: lease, types: types)
    case .commands(let position):
      guard let source = machine.state as? any ArchiveSource,
        source.archivePosition?.history == position.history,
        let commands = source.commands(
          after: position.count, byteCountTarget: Self.commandBytesTarget)
      else { return (.gone, []) }
      return (.done, try StateCodec.codable().encode(commands))
    case .confirm(let id):
      guard let session = use(id) else { return (.gone, []) }
      session.heldUntil = host.reactor.now
      updateHold(of: session.group, host)
      return (session.captured?.changeCount == machine.changeCount ? .done : .gone, [])
    case .read(let id, let index):
      guard let session = use(id) else { return (.gone, []) }
      if let encoder = session.encoder.take() {
        session.stream = try PartStream(isSimulated: host.reactor.isSimulated, encoder)
      }
      guard let stream = session.stream else { return (.gone, []) }
      do {
        return try stream.part(index).map { (.done, $0) } ?? (.pending, [])
      } catch let error as RunError where !error.isPermanent {
        // The repair may replace the run, so the next capture is the one to read.
        return ((machine as? any RunMachine)?.runs.awaitsRepair == true ? .pending : .gone, [])
      }
    case .keep(let id): return (use(id) == nil ? .gone : .done, [])
    case .discard(let backup):
      sessions[shard]?.removeAll { $0.backup == backup }
      updateHold(of: group, host)
      return (.done, [])
    }
  }

  /// A query that is sent again does not prolong the hold.
  private func open(
    _ backup: UInt64, _ content: BackupQuery.Content?, in shard: UInt32, of group: UInt32,
    lease: Int,
    _ host: ReplicaHost
  ) -> Session {
    if let session = sessions[shard]?.first(where: { $0.backup == backup }) { return session }
    let session = Session(backup, content, of: group, lease: lease, on: host.reactor)
    // An archiver makes one every second, and these must not displace the others.
    if content == .mark { sessions[shard]?.removeAll { $0.content == .mark } }
    sessions[shard] = sessions[shard, default: []].suffix(Self.sessionsMax - 1) + [session]
    updateHold(of: group, host)
    scheduleExpiry(on: host.reactor)
    return session
  }

  /// A group is held for as long as any of its shards is.
  private func updateHold(of group: UInt32, _ host: ReplicaHost) {
    let ends = sessions.values.joined().lazy.filter { $0.group == group }.map(\.heldUntil)
    host.holdProposals(of: group, until: ends.max() ?? host.reactor.now)
  }

  private func capture<State>(
    _ machine: TypedMachine<State>, in group: UInt32, _ context: ApplyContext,
    into session: Session,
    _ host: ReplicaHost
  ) {
    let actors = machine.state as? any ActorRecordSource
    let cut = AppBackup.Cut(
      cluster: host.configuration.cluster, stateType: actors == nil ? "\(State.self)" : nil,
      appVersion: machine.appVersion, time: context.time, slot: context.slot,
      round: host.ballot(leading: group)?.round ?? 0)
    let source = session.content == nil ? nil : machine.state as? any ArchiveSource
    session.captured = (
      .init(id: session.id, cut: cut, position: source?.archivePosition), machine.changeCount
    )
    if session.content == .mark { return }
    if let source {
      let snapshot = machine.snapshot() as! any DetachedSnapshot
      session.encoder = { sink in
        try snapshot.forEachPart(byteCountTarget: PartStream.partBytes) {
          try sink([BasePart.snapshot.rawValue] + $0)
        }
        try source.exportRuns { try sink([BasePart.runs.rawValue] + $0) }
      }
      return
    }
    guard let actors else {
      let snapshot = machine.snapshot() as! any DetachedSnapshot
      session.encoder = { try snapshot.forEachPart(byteCountTarget: PartStream.partBytes, $0) }
      return
    }
    let takesIndexes = host.allRunCurrentRelease
    let outdated = takesIndexes ? outdatedTypes(context.group) : nil
    session.encoder = {
      [effects = machine.effects.stored, shardCount, types = session.types] sink in
      try ActorRecordWriter.write(to: sink) {
        $0.takesIndexes = takesIndexes && types == nil
        $0.types = types
        if let outdated { try $0.add(.outdatedTypes(outdated)) }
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

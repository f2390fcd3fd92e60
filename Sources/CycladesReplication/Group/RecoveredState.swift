import CycladesPaxos
import CycladesTransport

/// A group's state, rebuilt from its snapshot and its log.
struct RecoveredState {
  var machine: any StateMachine
  var logTime: UInt64
  var sessions: SessionTable
  var chain: UInt64
  /// Set if the machine holds an app's typed state.
  let history: AppHistory?
  var paxos = Recovered()
  /// The memberships after the snapshot, each but the first with the slot from which it governs.
  private var memberships: [(from: Slot, membership: Membership)]
  /// The ballot of the last log entry; zero if the snapshot covers everything.
  var lastBallot = Ballot.zero

  /// Applies the decided entries of `group` to the state of its snapshot, or to a fresh machine,
  /// and loads the undecided ones.
  ///
  /// - Complexity: O(log after the snapshot).
  init(
    _ start: SnapshotAssembly.State, _ group: RecoveredGroup, _ configuration: GroupConfiguration,
    segments: [LogSegment], cluster: UInt64, pool: BufferPool, history: AppHistory? = nil
  ) throws(ReplicationError) {
    self.history = history
    machine = start.machine
    logTime = start.head.logTime
    sessions = start.head.sessions
    chain = start.head.chain
    var schedule = start.head.schedule ?? configuration.schedule
    memberships = [(0, schedule.current)]
    if let next = schedule.next { memberships.append((schedule.nextFrom, next)) }
    var commit = min(group.commit, group.index.last)
    let holes = group.index.holes
    // Nothing after a hole can be applied, even if decided, until a peer has filled it.
    var applicable = min(commit, (holes.first ?? .max) - 1)
    let warming = machine as? any WarmingMachine
    let app = history == nil ? nil : machine as? any AppMachine
    let index = Int(configuration.id)
    var reply = Reply()
    var entries: [Entry] = []
    for slot in (group.index.base + 1)..<(group.index.last + 1) {
      guard let location = group.index[slot] else { continue }
      guard let segment = segments.first(where: { $0.number == UInt64(location.segment) }) else {
        preconditionFailure("recovery found an entry in a segment it did not read")
      }
      let frame: Bytes
      do {
        var buffer = try Buffer(minimumCapacity: Int(location.byteCount), owedBy: pool)
        try segment.read(location, into: &buffer)
        frame = buffer.freeze()
      } catch let error as ReplicationError {
        throw error
      } catch {
        throw ReplicationError(.ioFailed, "out of memory while replaying the log: \(error)")
      }
      // This is a second read, and the disk may have lost the frame since it was verified.
      guard let header = try? WireHeader(verifying: frame.span, cluster: cluster) else {
        try Files.requireReadable(segment.path)
        throw ReplicationError(
          .damagedLog,
          "\(segment.path) changed during recovery: check the disk and restart the node")
      }
      guard let payload = EntryPayload(ByteSlice(frame), header) else {
        throw ReplicationError(
          .damagedLog,
          "\(segment.path): slot \(slot) of group \(configuration.id) has an unknown format; "
            + "run the version of Cyclades that wrote it")
      }
      lastBallot = header.ballot
      // The log learns of a decision later than a client does, so a crash loses the last ones.
      if slot == applicable + 1, history?.hasApplied(payload, group: index, slot: slot) == true {
        (applicable, commit) = (slot, max(commit, slot))
      }
      if slot > applicable {
        entries.append(header.entry(payload))
        continue
      }
      if let history, let app {
        history.apply(
          payload, group: index, slot: slot, app, &machine, &logTime, &sessions, &chain, &reply
        ) { _, _ in }
      } else {
        let context = Applier.advance(
          &machine, &logTime, payload, group: configuration.id, slot: slot)
        Applier.apply(payload, context, &machine, warming, &sessions, &chain, &reply) { _, _ in }
      }
      if let membership = payload.membership,
        schedule.decide(membership, in: slot, window: GroupConfiguration.window)
      {
        memberships.append((schedule.nextFrom, membership))
      }
      _ = schedule.advance(behind: slot)
    }
    paxos = Recovered(
      promised: group.promised, commit: commit, applied: applicable, entries: entries,
      damaged: holes, forgotten: group.forgotten, schedule: schedule)
  }

  /// The memberships that govern the slots after `slot`, the newest last.
  func memberships(after slot: Slot) -> [Membership] {
    let passed = memberships.dropFirst().prefix { $0.from <= slot + 1 }.count
    return memberships[passed...].map(\.membership)
  }
}

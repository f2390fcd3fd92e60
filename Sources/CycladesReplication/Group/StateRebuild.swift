import CycladesPaxos
import CycladesTransport

/// Builds a new state for a replica that an audit has outvoted.
///
/// Only the state is wrong. The replica keeps its log, and with it its vote and its copy of every
/// entry. It asks the leader for a snapshot from after the verdict, and replays its own log on that
/// until it has caught up with the old state, which is then replaced.
struct StateRebuild {
  /// The oldest snapshot that will do. Replaying the entries before it might repeat the fault.
  private(set) var slotMin: Slot
  private var replayed: (state: SnapshotAssembly.State, slot: Slot)?
  /// The replica's applied slot at the last step of the replay.
  private var lastGoal: Slot = 0
  private var askAt: UInt64 = 0
  /// Set if the machine holds an app's typed state.
  private let history: AppHistory?

  private static let askInterval: UInt64 = 100_000_000
  /// How much one step gains on the old state, in entries and in bytes. It blocks the event loop.
  private static let (stepEntries, stepBytes): (Slot, Int) = (256, 1 << 20)

  init(after applied: Slot, history: AppHistory?) {
    slotMin = applied + 1
    self.history = history
  }

  /// The machine that is being built, if a snapshot has arrived.
  var machine: (any StateMachine)? { replayed?.state.machine }

  func takesSnapshot(of slot: Slot) -> Bool { replayed == nil && slot >= slotMin }

  /// Whether it is time to ask for the snapshot again.
  mutating func shouldAsk(now: UInt64) -> Bool {
    guard replayed == nil, now >= askAt else { return false }
    askAt = now + Self.askInterval
    return true
  }

  mutating func begin(with state: SnapshotAssembly.State, after slot: Slot) {
    // The old machine has announced these entries.
    (state.machine as? any AnnouncingMachine)?.isAnnouncing = false
    (replayed, lastGoal) = ((state, slot), .max)
  }

  /// Replays some entries, and returns the new state once it has reached `goal`.
  ///
  /// - Parameter entry: a decided entry; `nil` if it is damaged, and a later snapshot must replace it.
  mutating func replay(
    through goal: Slot, of group: UInt32, retired: RetiredMachines, entry: (Slot) -> EntryPayload?
  ) -> SnapshotAssembly.State? {
    guard var (state, slot) = replayed.take() else { return nil }
    // What the old state has applied since the last step is not counted, so any load is outrun.
    let paced = slot + goal - min(lastGoal, goal)
    var (reply, byteCount) = (Reply(), 0)
    while slot < min(goal, paced + Self.stepEntries), byteCount < Self.stepBytes {
      slot += 1
      guard let payload = entry(slot) else {
        retired.add(state.machine)
        slotMin = goal + 1
        return nil
      }
      if slot > paced { byteCount += payload.byteCount }
      state.apply(payload, group: group, slot: slot, history, &reply)
    }
    guard slot < goal else {
      (state.machine as? any AnnouncingMachine)?.isAnnouncing = true
      return state
    }
    (replayed, lastGoal) = ((state, slot), goal)
    return nil
  }
}

extension SnapshotAssembly.State {
  fileprivate mutating func apply(
    _ payload: EntryPayload, group: UInt32, slot: Slot, _ history: AppHistory?, _ reply: inout Reply
  ) {
    if let history, let app = machine as? any AppMachine {
      return history.apply(
        payload, group: Int(group), slot: slot, app, &machine, &head.logTime, &head.sessions,
        &head.chain, &reply
      ) { _, _ in }
    }
    let context = Applier.advance(&machine, &head.logTime, payload, group: group, slot: slot)
    Applier.apply(payload, context, &machine, nil, &head.sessions, &head.chain, &reply) { _, _ in }
  }
}

extension Log {
  /// Reads a durable entry, and blocks meanwhile; `nil` if it is missing or damaged.
  func payload(group: Int, slot: Slot, cluster: UInt64, pool: BufferPool) -> EntryPayload? {
    guard let location = index[group][slot],
      let segment = segments.first(where: { $0.number == UInt64(location.segment) }),
      var buffer = try? Buffer(minimumCapacity: Int(location.byteCount), owedBy: pool),
      (try? segment.read(location, into: &buffer)) != nil
    else { return nil }
    let frame = buffer.freeze()
    guard let header = try? WireHeader(verifying: frame.span, cluster: cluster),
      header.group == UInt32(group), header.slot == slot
    else { return nil }
    return EntryPayload(ByteSlice(frame), header)
  }
}

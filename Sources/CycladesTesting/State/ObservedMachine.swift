import CycladesState

/// The `TypedMachine` of a simulated replica, with each of its steps reported to the run.
///
/// A command arrives after the number of its proposal, and a snapshot begins with the replica's
/// position. So the run can tell that one command was lost or repeated, even among equal ones.
final class ObservedMachine<State: ReplicatedState>: StateMachine {
  let node: Int
  /// How many entries of the run's history the state reflects.
  private(set) var position = 0
  private var machine: TypedMachine<State>
  private unowned let run: StateRun<State>
  private var hasSnapshotPosition = false

  init(_ initial: State, node: Int, run: StateRun<State>) {
    machine = TypedMachine(initial)
    self.node = node
    self.run = run
  }

  var state: State { machine.state }

  /// The bytes to submit for a proposal.
  static func envelope(_ command: [UInt8], proposal: Int) -> [UInt8] {
    var envelope = Reply()
    envelope.append(littleEndian: Int64(proposal))
    envelope.append(contentsOf: command)
    return envelope.bytes
  }

  func apply(_ envelope: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    // The model gets the context that the machine passes to the state.
    var context = context
    context.appVersion = machine.appVersion
    guard let proposal = envelope.littleEndianInteger(as: Int64.self).map(Int.init),
      run.admit(.proposal(proposal, slot: context.slot), context, on: self)
    else { return }
    position += 1
    if run.isPadding(proposal) { return }
    let start = reply.byteCount
    machine.apply(envelope.extracting(8..<envelope.byteCount), context, reply: &reply)
    run.verify(self, reply: Array(reply.bytes[start...]))
  }

  func advance(to time: UInt64) {
    var context = ApplyContext(group: 0, slot: 0, time: time)
    if machine.state.isDue(at: time) {
      guard run.admit(.expiry(time), context, on: self) else { return }
      position += 1
      machine.expire(at: time)
      run.verify(self, reply: nil)
    }
    context.appVersion = machine.appVersion
    machine.forEachTimer(dueAt: time) { timer in
      context.slot = timer.position.slot
      guard run.admit(.timer(timer.command, time), context, on: self) else { return }
      position += 1
      run.verify(self, reply: machine.fire(timer, at: time))
    }
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  var nextDeadline: UInt64? { machine.nextDeadline }
  var stateDigest: UInt64? { machine.stateDigest }

  private struct Snapshot: SnapshotSource {
    var position: Int?
    var rest: any SnapshotSource

    mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
      guard let position = position.take() else {
        return rest.next(into: &part, byteCountTarget: byteCountTarget)
      }
      part.append(littleEndian: Int64(position))
      return true
    }
  }

  func snapshot() -> any SnapshotSource {
    // After a failure the run ends with this event loop iteration, and the machine may have halted.
    Snapshot(position: position, rest: run.hasFailed ? WholeSnapshot([]) : machine.snapshot())
  }

  func restore(_ part: RawSpan) throws {
    guard hasSnapshotPosition else {
      hasSnapshotPosition = true
      position = Int(part.littleEndianInteger(as: Int64.self) ?? 0)
      return
    }
    try machine.restore(part)
    if !machine.isRestoring { run.restored(self) }
  }
}

import CycladesPaxos
import CycladesState

/// Runs of encoded steps that each begin at one state, for another process to perform.
struct ReplayScript {
  struct Step {
    /// Empty for an `advance(to:)`.
    var command: [UInt8]
    var slot: UInt64
    var time: UInt64
  }

  var initial: [UInt8]
  var runs: [[Step]]
  /// Whether a run's output is the state and the reply of its last step, as two items. Otherwise it
  /// is a digest of each step.
  var showsLastStep = false

  static let digestBytes = MemoryLayout<UInt64>.size

  var encoded: [UInt8] {
    var output = Reply()
    output.append(item: initial)
    output.append(showsLastStep ? 1 : 0)
    for run in runs {
      output.append(littleEndian: UInt32(run.count))
      for step in run {
        output.append(item: step.command)
        output.append(littleEndian: step.slot)
        output.append(littleEndian: step.time)
      }
    }
    return output.bytes
  }

  /// Passes the output of each run to `emit`.
  func perform<State: ReplicatedState>(
    on type: State.Type, emit: ([UInt8]) throws -> Void
  ) throws {
    for run in runs {
      let machine = TypedMachine(try State.stateCodec.decode(initial))
      var (digests, last) = (Reply(), Reply())
      for step in run {
        var reply = Reply()
        if step.command.isEmpty {
          // The commands of timers are steps of their own.
          machine.expire(at: step.time)
        } else {
          let context = ApplyContext(group: 0, slot: step.slot, time: step.time)
          machine.apply(step.command.rawSpan, context, reply: &reply)
        }
        last.removeAll()
        last.append(item: try State.stateCodec.encode(machine.state))
        last.append(item: reply.bytes)
        let deadline = machine.state.nextDeadline ?? 0
        let digest = WireHeader.checksum(ofBody: last.bytes.rawSpan, cluster: deadline).low
        digests.append(littleEndian: digest)
      }
      try emit(showsLastStep ? last.bytes : digests.bytes)
    }
  }
}

extension ReplayScript {
  init?(_ input: inout ByteReader) {
    guard let initial = input.readItem(), let flag = input.read(UInt8.self) else { return nil }
    self.init(initial: initial, runs: [], showsLastStep: flag != 0)
    while let count = input.read(UInt32.self) {
      var run: [Step] = []
      for _ in 0..<count {
        guard let command = input.readItem(), let slot = input.read(UInt64.self),
          let time = input.read(UInt64.self)
        else { return nil }
        run.append(Step(command: command, slot: slot, time: time))
      }
      runs.append(run)
    }
  }
}

extension Reply {
  /// Appends `{ u32 size, bytes }`.
  mutating func append(item bytes: [UInt8]) {
    append(littleEndian: UInt32(bytes.count))
    append(contentsOf: bytes)
  }
}

extension ByteReader {
  /// Reads what `Reply.append(item:)` wrote.
  @_lifetime(self: copy self)
  mutating func readItem() -> [UInt8]? {
    guard let size = read(UInt32.self) else { return nil }
    return read(byteCount: Int(size))
  }
}

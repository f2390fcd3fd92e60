import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import HashTreeCollections

/// Works off a shard's `Erasures`. Each round searches a copy of the shard on another thread.
final class Eraser {
  private let gate: OutputGate
  private let runtime: ActorRuntime
  /// `nil` during a round.
  private var nextRoundAt: Instant?
  private var isStopped = false

  /// A round reads the whole write buffer, so deletions share one.
  private static let interval = Duration.milliseconds(250)
  private static let actorsPerRound = 1024

  init(_ gate: OutputGate, _ runtime: ActorRuntime) {
    self.gate = gate
    self.runtime = runtime
    nextRoundAt = runtime.reactor.now
  }

  func stop() { isStopped = true }

  func tick(_ machine: TypedMachine<ActorShard>) {
    guard machine.state.erasures != nil, let due = nextRoundAt, runtime.reactor.now >= due else {
      return
    }
    nextRoundAt = nil
    let (state, buffer, time) = (machine.state, machine.effects.stored, runtime.logTime)
    let room = min(1 << 20, runtime.commandBytesMax / 2)
    runtime.reactor.offload("erase") {
      try? Self.steps(for: state, buffer, at: time, room: room)
    } done: { [self] steps in
      if isStopped { return }
      for step in steps ?? [] { gate.append(measuring: .overwriteKeys(step)) }
      gate.hold { [self] _ in nextRoundAt = runtime.reactor.now + Self.interval }
    }
  }

  /// It blocks.
  ///
  /// - Parameter room: About the most bytes of keys in one step.
  private static func steps(
    for state: ActorShard, _ buffer: Effects.Stored?, at time: UInt64, room: Int
  ) throws -> [Erasures.Step] {
    guard let erasures = state.erasures else { return [] }
    let due = erasures.entries.sorted { $0.value.number < $1.value.number }.prefix(actorsPerRound)
    var buffered: [ExactString: [Erasures.Step.Key]] = [:]
    buffer?.forEachKey { name, kept, deadline in
      guard deadline > time, erasures.covers(name, kept.reply),
        let actor = CallKey.actor(ofStoredName: name)
      else { return }
      buffered[actor.path, default: []].append(.init(name: ExactString(name), deadline: deadline))
    }
    var steps: [Erasures.Step] = []
    for (path, entry) in due {
      var keys = buffered[path]?.sorted { $0.name < $1.name } ?? []
      try state.forEachSealedKey(of: ActorAddress(path: path), notIn: buffer) {
        name, stored, deadline in
        guard deadline > time, erasures.covers(name, stored) else { return }
        keys.append(.init(name: ExactString(name), deadline: deadline))
      }
      var step = Erasures.Step(path: path, number: entry.number)
      var left = room
      for key in keys {
        step.keys.append(key)
        left -= key.name.text.utf8.count + 32
        guard left < 0 else { continue }
        step.isLast = false
        steps.append(exchange(&step, with: Erasures.Step(path: path, number: entry.number)))
        left = room
      }
      steps.append(step)
    }
    return steps
  }
}

import CycladesState
import CycladesTesting
import Testing

private struct Holds: ReplicatedState, Codable {
  enum Command: Codable {
    case hold(Int)
    case release(Int)
  }

  var released = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) {
    switch command {
    case .hold(let seat):
      context.schedule(Command.release(seat), after: .milliseconds(20), name: "\(seat)")
    case .release(let seat):
      released += 1
      context.emit(seat)
    }
  }
}

@Suite struct TimerCheckTests {
  @Test("a check applies the commands of timers to its model too", arguments: [Int.max, 1])
  func timers(limit: Int) {
    let report = Simulation.check(Holds(), seeds: 1...2) { random in
      .hold(.random(in: 0..<5, using: &random))
    } invariant: {
      $0.released < limit
    }
    #expect((report.failure == nil) == (limit == .max), "\(report)")
  }
}

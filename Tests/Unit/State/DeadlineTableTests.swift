import CycladesPaxos
import Testing

@testable public import CycladesState

extension Int: DeadlineValue {
  /// Its size in a table.
  public var byteCount: Int { 8 }
}

@Suite struct DeadlineTableTests {
  @Test(
    "entries fall due in order, however they were moved, removed or restored", arguments: 0..<10)
  func order(seed: Int) throws {
    var random = SplitMix(seed: UInt64(seed))
    var (table, model) = (DeadlineTable<Int>(), [Int: (deadline: UInt64, order: UInt64)]())
    for order: UInt64 in 1...2000 {
      let (name, time) = (
        Int.random(in: 0..<20, using: &random), UInt64.random(in: 0..<30, using: &random)
      )
      switch Int.random(in: 0..<200, using: &random) {
      case 0: table = DeadlineTable(table.entries)
      case ..<20:
        table.set(nil, for: ExactString("\(name)"))
        model[name] = nil
      case ..<60:
        let due = model.filter { $1.deadline <= time }.min { $0.value < $1.value }?.key
        let popped = table.pop(dueAt: time)?.value
        try #require(popped == due)
        if let due { model[due] = nil }
      default:
        table.set(.init(value: name, deadline: time, order: order), for: ExactString("\(name)"))
        model[name] = (time, order)
      }
      try #require(table.nextDeadline == model.values.map(\.deadline).min())
    }
  }
}

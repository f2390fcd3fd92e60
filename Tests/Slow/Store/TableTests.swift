import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension TableTests {
  @Test("a hundred thousand random operations agree with a dictionary", arguments: 0..<2)
  func model(seed: UInt64) {
    var random = SeededRandom(seed)
    var table = Table(seed: 3)
    var model = Model()
    var time: UInt64 = 0
    // Phases of growing and of shrinking, so that sweeps run in both directions.
    for step in 0..<100_000 {
      let grows = (step / 20_000) % 2 == 0
      let key = Array("k\(Int.random(in: 0..<20_000, using: &random))".utf8)
      let choice = Int.random(in: 0..<100, using: &random)
      switch choice {
      case 0..<(grows ? 60 : 10):
        let value = random.bytes(
          choice == 0 ? Int.random(in: 0...9_000, using: &random) : choice % 40)
        let deadline = choice % 3 == 0 ? time + UInt64.random(in: 1...4_000, using: &random) : nil
        table.put(key.rawSpan, value.rawSpan, deadline: deadline)
        model.items[key] = Model.Item(value: value, deadline: deadline)
      case 60..<65:
        let part = random.bytes(Int.random(in: 1...30, using: &random))
        let old = model.items[key]?.value.count ?? 0
        let offset = Int.random(in: 0...(old + 20), using: &random)
        var value = model.items[key]?.value ?? []
        value += [UInt8](repeating: 0, count: max(offset + part.count - value.count, 0))
        value.replaceSubrange(offset..<offset + part.count, with: part)
        #expect(table.write(key.rawSpan, at: offset, part.rawSpan) == value.count)
        model.items[key, default: .init(value: [])].value = value
      case 65..<68:
        let deadline = Bool.random(using: &random) ? time + 100 : nil
        table.setDeadline(key.rawSpan, deadline)
        model.items[key]?.deadline = deadline
      case 68..<70:
        time += UInt64.random(in: 0...20, using: &random)
        guard step % 10 == 0 else { break }
        table.settle(at: time)
        model.items = model.items.filter { ($0.value.deadline ?? .max) > time }
      case 70..<(grows ? 75 : 95):
        #expect(table.remove(key.rawSpan) == (model.items.removeValue(forKey: key) != nil))
      default:
        if item(table, key) != model.items[key] {
          Issue.record("the value differs at step \(step)")
          return
        }
      }
      if Int(table.count) != model.items.count {
        Issue.record("\(table.count) keys instead of \(model.items.count) at step \(step)")
        return
      }
      if step % 20_000 == 0 {
        #expect(table.nextDeadline == model.next)
        #expect(table.digest == rebuilt(model))
      }
    }
    #expect(model.items.allSatisfy { item(table, $0.key) == $0.value })
    table.settle(at: .max - 2)
    #expect(table.nextDeadline == nil)
    table.removeAll()
    #expect(table.count == 0 && table.digest == 0)
  }
}

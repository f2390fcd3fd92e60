import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Who waits for a key")
  struct WaitQueueTests {
    private func pop(_ number: Int, _ keys: String...) -> BlockedPop {
      BlockedPop(
        connection: ConnectionID(rawValue: UInt64(number + 1)), sequence: 0,
        pending: PendingCommand(destination: .shard(0), isWrite: true, byteCount: 0),
        command: Command.named(Array("BLPOP".utf8).rawSpan)!, keys: keys.map { Array($0.utf8) },
        packed: [], isFromLeft: true, version: .v2)
    }

    @Test("whoever leaves, the others keep their order", arguments: 1...20 as ClosedRange<UInt64>)
    func order(seed: UInt64) {
      var random = SplitMix(seed: seed)
      var blocked = BlockedPops()
      var waiting: [BlockedPop] = []
      for step in 0..<1000 {
        if waiting.isEmpty || Int.random(in: 0..<5, using: &random) < (step < 500 ? 3 : 2) {
          waiting.append(pop(step, "a", "b", "a"))
          blocked.add(waiting.last!)
        } else {
          let index = Int.random(in: waiting.indices, using: &random)
          blocked.remove(waiting.remove(at: index))
        }
        for key in ["a", "b"] {
          let next = blocked.next(0, Array(key.utf8))
          #expect(next.map(\.connection) == waiting.prefix(1).map(\.connection))
        }
        #expect(blocked.count == waiting.count)
      }
      #expect(blocked.keys(of: 0).isEmpty == waiting.isEmpty)
      let all = blocked.pops(in: 0).map(\.connection)
      #expect(all.count == 2 * waiting.count && Set(all) == Set(waiting.map(\.connection)))
    }

    @Test("many leave as quickly, one by one, as a few", .timeLimit(.minutes(1)))
    func crowd() {
      let count = 100_000
      var blocked = BlockedPops()
      let pops = (0..<count).map { pop($0, "a") }
      for pop in pops { blocked.add(pop) }
      // From the middle on, then from the end.
      for pop in pops[(count / 2)...] { blocked.remove(pop) }
      for pop in pops[..<(count / 2)].reversed() { blocked.remove(pop) }
      #expect(blocked.count == 0 && blocked.isEmpty)
    }
  }
}

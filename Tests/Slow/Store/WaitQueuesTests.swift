import CycladesStateMachine
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

@Suite("A shard's queues of blocked clients, at their limit")
struct WaitQueuesNightlyTests {
  @Test("waiters beyond 16 MiB are not queued")
  func bounded() {
    let shard = Harness().shard
    let words = [[UInt8](repeating: 1, count: 500_000), [UInt8(ascii: "0")]]
    let command = PackedCommand.pack(found(Array("BLPOP".utf8))!, words, .v2)
    let origin = WaitOrigin(node: 1, reactor: 0, incarnation: 1)
    let queued = (0..<35 as Range<UInt64>).count { id in
      var reply = Reply()
      let request = WaitRequest(.attempt, origin, waiter: id).packed(around: command)
      shard.apply(request.rawSpan, ApplyContext(group: 0, slot: 1, time: 1), reply: &reply)
      return reply.bytes != Array("*-1\r\n".utf8)
    }
    #expect(queued == 33)
  }
}

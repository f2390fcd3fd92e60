import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer

@Suite("Program order")
struct ProgramOrderTests {
  private func pending(_ group: UInt32, _ isWrite: Bool) -> PendingCommand {
    PendingCommand(destination: .shard(group), isWrite: isWrite, byteCount: 10)
  }

  @Test("reads and writes of an idle group go their own ways")
  func idle() {
    let order = ProgramOrder()
    #expect(order.path(for: .shard(1), .read) == .read)
    #expect(order.path(for: .shard(1), .write) == .write)
  }

  @Test("a read behind an unfinished write is sent as a write")
  func readBehindWrite() {
    var order = ProgramOrder()
    order.began(pending(0, true))
    #expect(order.path(for: .shard(0), .read) == .write)
    #expect(order.path(for: .shard(1), .read) == .read)
    order.ended(pending(0, true))
    #expect(order.path(for: .shard(0), .read) == .read)
  }

  @Test("a read that replicas may answer differently is never sent as a write")
  func unloggedRead() {
    var order = ProgramOrder()
    #expect(order.path(for: .shard(0), .unloggedRead) == .read)
    order.began(pending(0, true))
    #expect(order.path(for: .shard(0), .unloggedRead) == .hold)
    order.ended(pending(0, true))
    #expect(order.path(for: .shard(0), .unloggedRead) == .read)
    for name in ["KEYS", "SCAN", "RANDOMKEY"] {
      #expect(ProgramOrder.Kind(Command.named(Array(name.utf8).rawSpan)!) == .unloggedRead)
    }
  }

  @Test("a write behind unfinished reads waits for all of them")
  func writeBehindReads() {
    var order = ProgramOrder()
    order.began(pending(0, false))
    order.began(pending(0, false))
    #expect(order.path(for: .shard(0), .write) == .hold)
    #expect(order.path(for: .shard(0), .read) == .read)
    order.ended(pending(0, false))
    #expect(order.path(for: .shard(0), .write) == .hold)
    order.ended(pending(0, false))
    #expect(order.path(for: .shard(0), .write) == .write)
  }
}

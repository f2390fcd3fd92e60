import Testing

@testable import CycladesStore

@Suite("The queue for a shard's locks")
struct LockQueueTests {
  private let store = StoreShard(seed: 1)

  private func ask(_ action: LockRequest.Action, age: UInt64, _ need: LockNeed = LockNeed())
    -> LockReply
  {
    let ticket = Ticket(time: 100 - age, id: TransactionID(coordinator: age, number: 1))
    return store.participant.queue.perform(LockRequest(action: action, ticket: ticket, need: need))
  }

  private func writing(_ keys: UInt64...) -> LockNeed {
    LockNeed(footprint: Footprint(writes: keys))
  }

  @Test("a waiter learns which of its keys are locked or needed by older ones")
  func blockedKeys() {
    store.shard.locks.add(Footprint(reads: [5], writes: [4]))
    _ = ask(.join, age: 9, writing(1))
    _ = ask(.join, age: 7, writing(2))
    let need = LockNeed(footprint: Footprint(reads: [5], writes: [1, 2, 3, 4]))
    #expect(ask(.join, age: 8, need).position == .behind)
    #expect(ask(.explain, age: 8).blockedKeys == [1, 4])
    #expect(ask(.renew, age: 8).blockedKeys.isEmpty)
  }

  @Test("a watcher of the whole shard waits for older waiters, and holds up no younger one")
  func watcher() {
    _ = ask(.join, age: 9, writing(1))
    let whole = Footprint(whole: .read)
    #expect(ask(.join, age: 8, LockNeed(mode: .watch, footprint: whole)).position == .behind)
    #expect(ask(.join, age: 7, writing(2)).position == .granted)
    _ = ask(.leave, age: 9)
    #expect(ask(.renew, age: 8).position == .granted)
    _ = ask(.join, age: 8, LockNeed(footprint: whole))
    #expect(ask(.join, age: 6, writing(3)).position == .behind)
  }
}

import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("Timeouts of locks")
struct LockTimeoutTests {
  @Test(
    "trials and renewals only raise the timeout, and only from cluster version 7",
    arguments: [ClusterVersion.v6, .v7])
  func extended(version: ClusterVersion) throws {
    let replica = Harness()
    replica.shard.shard.clusterVersion = version
    let attempt = Attempt(id: TransactionID(coordinator: 1, number: 1), time: replica.time)
    let words = bytes("incr n")
    let call = Call(number: 1, bytes: PackedCommand.pack(found(words[0])!, [words[1]], .v2))
    var timeouts: [UInt32?] = []
    for (timeout, calls) in [(UInt32(1000), [call]), (2000, [call]), (3000, []), (1500, [])] {
      let step = Prepare(
        attempt: attempt, timeout: timeout, share: Share(slots: 0..<KeySlot.count),
        trial: Trial(isOpen: !timeouts.isEmpty, calls: calls))
      _ = try replica.shard.participant.prepare(
        step, ApplyContext(group: 0, slot: replica.slot, time: replica.time))
      timeouts.append(replica.shard.participant.snapshot().prepared[attempt.id]?.timeout)
    }
    #expect(timeouts == (version == .v7 ? [1000, 2000, 3000, 3000] : [1000, 1000, 1000, 1000]))
  }
}

import CycladesTransport
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

@Suite("Unknown outcomes")
struct UnknownOutcomeTests {
  /// Node 2 hears nothing from the others while it has a command for them, until its caller is told so.
  private func makeTrio(seed: UInt64) throws -> Trio {
    var limits = HostLimits()
    limits.timeoutNanoseconds = 2_000_000_000
    let trio = try Trio(World.Options(seed: seed, hosts: 3), limits: limits)
    trio.hanging = [0, 2]
    trio.submit(at: 1)
    try trio.run(for: .seconds(3))
    #expect(trio.unknownCount == 1)
    return trio
  }

  @Test("what a caller was told to be unknown, and reads said had not happened, never happens")
  func neverLater() throws {
    for seed in 1...5 as ClosedRange<UInt64> {
      let trio = try makeTrio(seed: seed)
      // With the leader's process goes what it had not read.
      try trio.crash(0, isSilent: false)
      trio.hanging = [1]
      try trio.run(for: .seconds(5))
      #expect(trio.count(0, at: 0) == 0 && trio.count(0, at: 2) == 0)
      trio.hanging = []
      try trio.run(for: .seconds(5))
      for host in 0..<3 { #expect(trio.count(0, at: host) == 0, "seed \(seed)") }
      // The node's further commands are not held up by that.
      trio.submit(at: 1)
      try trio.run(for: .seconds(1))
      for host in 0..<3 { #expect(trio.count(0, at: host) == 1, "seed \(seed)") }
      try trio.stop()
    }
  }

  @Test("whoever asks the node that said so next is told what became of it, for good")
  func settledForReads() throws {
    for seed in 1...20 as ClosedRange<UInt64> {
      let trio = try makeTrio(seed: seed)
      trio.submit(isWrite: false, at: 1)
      trio.hanging = []
      while trio.reply.isEmpty { try trio.run(for: .microseconds(100)) }
      let answer = integer(trio.reply)
      try trio.run(for: .seconds(5))
      for host in 0..<3 { #expect(trio.count(0, at: host) == answer, "seed \(seed)") }
      try trio.stop()
    }
  }
}

import CycladesPaxos
import Testing

@testable import CycladesReplication

@Suite("Groups without work", .serialized, .timeLimit(.minutes(1)))
struct QuiescenceTests {
  /// Waits until a replica's status is as it should be.
  private func wait(
    _ replica: Replica, _ isDone: (GroupStatus) -> Bool
  ) async throws -> Bool {
    for _ in 0..<1_000 {
      if let status = await replica.status(), isDone(status) { return true }
      try await Task.sleep(for: .milliseconds(10))
    }
    return false
  }

  @Test(
    "an idle group falls quiet, answers when asked, and replaces a leader that is lost meanwhile")
  func idleGroup() async throws {
    let cluster = try CounterCluster()
    let replicas = try await cluster.startAll()
    _ = try await replicas[0].propose(bytes(1))
    for replica in replicas { #expect(try await wait(replica) { $0.isQuiet }) }
    // Ticks do not wake it. A stall of this process beyond the election timeout rightly does.
    var quietSamples = 0
    for _ in 0..<1_000 where quietSamples < 300 {
      for replica in replicas {
        let isQuiet = await replica.status()?.isQuiet == true
        quietSamples = isQuiet ? quietSamples + 1 : 0
      }
      try await Task.sleep(for: .milliseconds(10))
    }
    #expect(quietSamples >= 300)
    #expect(integer(try await replicas[1].propose(bytes(1))) == 2)
    #expect(integer(try await replicas[2].read([])) == 2)
    for replica in replicas { #expect(try await wait(replica) { $0.isQuiet }) }
    let lost = try #require(await replicas[1].status()?.leader)
    let others = (0..<3).filter { cluster.configurations[$0].node != lost }
    for index in 0..<3 where !others.contains(index) { await replicas[index].stop() }
    // Nobody asks for anything.
    for index in others {
      #expect(try await wait(replicas[index]) { $0.leader != nil && $0.leader != lost })
    }
    for index in others { #expect(try await wait(replicas[index]) { $0.isQuiet }) }
    #expect(integer(try await replicas[others[0]].propose(bytes(1))) == 3)
    for index in others { await replicas[index].stop() }
  }
}

import CycladesReplicated
import Testing

@testable import CycladesReplicatedTests

private struct OldCounter: ReplicatedState, Codable {
  struct Receipt: Codable { var total: Int }
  var total = 0

  mutating func apply(_ amount: Int, _ context: ApplyContext) -> Receipt {
    total += amount
    return Receipt(total: total)
  }
}

/// It adds a field to every result at once, and one to the state when the version has risen.
private struct NewCounter: ReplicatedState, Codable {
  struct Receipt: Codable {
    var total: Int
    var version: Int?
  }

  static let appVersion = 7
  var total = 0
  var largest: Int?

  mutating func apply(_ amount: Int, _ context: ApplyContext) -> Receipt {
    total += amount
    if context.appVersion >= 7 { largest = max(largest ?? 0, amount) }
    return Receipt(total: total, version: context.appVersion)
  }
}

/// Gives a wrong result for a negative amount, if it `isFaulty`.
private struct Probe<Release: ProbeRelease>: ReplicatedState, Codable {
  static var appVersion: Int { Release.version }

  func apply(_ amount: Int, _ context: ApplyContext) -> Bool { Release.isFaulty && amount < 0 }
}

private protocol ProbeRelease: Sendable {
  static var version: Int { get }
  static var isFaulty: Bool { get }
}

private enum Sound1: ProbeRelease { static let (version, isFaulty) = (1, false) }
private enum Faulty1: ProbeRelease { static let (version, isFaulty) = (1, true) }
private enum Sound2: ProbeRelease { static let (version, isFaulty) = (2, false) }
private enum Faulty2: ProbeRelease { static let (version, isFaulty) = (2, true) }
private enum Invalid: ProbeRelease { static let (version, isFaulty) = (0, false) }

@Suite(.timeLimit(.minutes(5))) struct AppVersionTests {
  @Test(arguments: [false, true])
  func aRollingUpgradeThatAddsFieldsRebuildsNothing(isSharded: Bool) async throws {
    let nodes = try Nodes(3)
    var (old, new) = ([AppNode<OldCounter>](), [AppNode<NewCounter>]())
    for node: NodeID in [1, 2, 3] {
      old.append(try await AppNode(OldCounter(), nodes[node], isSharded: isSharded))
    }
    var total = try await old[0].propose(1).total
    for node: NodeID in [1, 2, 3] {
      // Enough commands for a digest of the state, and enough time for audits.
      for _ in 0..<25 {
        for caller in old { total = try await caller.propose(1).total }
        for caller in new {
          let receipt = try await caller.propose(1)
          #expect(receipt.version ?? 1 == 1)
          total = receipt.total
        }
        try await Task.sleep(for: .milliseconds(10))
      }
      await old.removeFirst().stop()
      new.append(try await AppNode(NewCounter(), nodes[node], isSharded: isSharded))
    }
    try await wait { try await new[0].propose(0).version == 7 }
    for _ in 0..<25 {
      for caller in new { try await caller.propose(2) }
      try await Task.sleep(for: .milliseconds(10))
    }
    for node in new {
      let state = try await node.state()
      #expect(total == 226 && state.total == 376 && state.largest == 2)
    }
    for node in new { await node.stop() }
    #expect(!nodes.log.has("diverged"))
    let error = await failure {
      await (try AppNode(OldCounter(), nodes[1], isSharded: isSharded)).stop()
    }
    #expect(error?.message.contains("app version 7") == true)
  }

  @Test(arguments: [false, true])
  func aNewGroupBeginsAtItsFoundersVersion(isSharded: Bool) async throws {
    let nodes = try Nodes(1)
    let node = try await AppNode(NewCounter(), nodes[1], isSharded: isSharded)
    #expect(try await node.propose(1).version == 7)
    await node.stop()
    #expect(try await Replicated.inMemory(NewCounter()).propose(1).version == 7)
    let error = await failure { _ = try await Replicated.start(Probe<Invalid>(), nodes[1]) }
    #expect(error?.message.contains("appVersion` is 0") == true)
  }

  @Test func auditsResumeWhenTheVersionHasRisen() async throws {
    let nodes = try Nodes(2)
    try await Replicated.withReplica(Probe<Sound1>(), nodes[1]) { _ in
      _ = try await Replicated.withReplica(Probe<Sound1>(), nodes[2]) { try await $0.propose(1) }
      _ = try await Replicated.withReplica(Probe<Faulty2>(), nodes[2]) { try await $0.propose(1) }
    }
    try await Replicated.withReplica(Probe<Sound2>(), nodes[1]) { first in
      try await Replicated.withReplica(Probe<Faulty2>(), nodes[2]) { _ in
        try await wait { try await first.appVersion() == 2 }
        #expect(!nodes.log.has("diverged"))
        try await first.propose(-1)
        try await wait { nodes.log.has("diverged") }
      }
    }
  }

  @Test func aRebuiltReplicaStartsAgain() async throws {
    let nodes = try Nodes(3)
    let sound = try await [
      Replicated.start(Probe<Sound2>(), nodes[1]), Replicated.start(Probe<Sound2>(), nodes[2]),
    ]
    try await Replicated.withReplica(Probe<Faulty2>(), nodes[3]) { faulty in
      // It may catch up from a snapshot, which must not cover the faulty command.
      try await wait { try await faulty.appVersion() == 2 }
      try await faulty.propose(1)
      try await sound[0].propose(-1)
      try await wait { nodes.log.has("diverged from the quorum") }
      // It answers only once it has the quorum's state.
      #expect(try await faulty.appVersion() == 2)
    }
    _ = try await Replicated.withReplica(Probe<Sound2>(), nodes[3]) { try await $0.propose(1) }
    for replica in sound { await replica.stop() }
  }

  @Test func auditsResumeAfterARollback() async throws {
    let nodes = try Nodes(2)
    try await Replicated.withReplica(Probe<Sound1>(), nodes[1]) { first in
      _ = try await Replicated.withReplica(Probe<Sound1>(), nodes[2]) { try await $0.propose(1) }
      try await Replicated.withReplica(Probe<Sound2>(), nodes[2]) { second in
        try await second.propose(1)
        #expect(try await second.appVersion() == 1)
      }
      try await Replicated.withReplica(Probe<Faulty1>(), nodes[2]) { _ in
        try await wait {
          try await first.propose(-1)
          return nodes.log.has("diverged")
        }
      }
    }
  }
}

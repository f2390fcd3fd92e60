import CycladesTesting
import CycladesState
import Testing

@testable import CycladesSimulatorTests

/// It is private, so that no other process can find it by name.
private struct Lanes: ReplicatedState, Codable {
  enum Rule: Codable { case table, hashValue, hasherInResult }

  /// A process that changed its hash seed after it had built this table would not find its keys.
  private static let lanesByJob = Dictionary(
    uniqueKeysWithValues: (0..<12).map { ("job \($0)", $0) })

  let rule: Rule
  var lanes: [String: Int] = [:]

  mutating func apply(_ job: String, _ context: ApplyContext) -> Int {
    lanes[job] = rule == .hashValue ? job.hashValue & 7 : Self.lanesByJob[job]
    var hasher = Hasher()
    hasher.combine(job)
    return rule == .hasherInResult ? hasher.finalize() : 0
  }
}

/// A generic state is found by its name.
struct HashedTotal<Command: Hashable & Codable & Sendable>: ReplicatedState, Codable {
  var total = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) { total &+= command.hashValue }
}

private struct Secret: Hashable, Codable {}

@Suite struct ProcessComparisonTests {
  private func check(_ rule: Lanes.Rule) -> StateReport<String> {
    Simulation.check(Lanes(rule: rule), seeds: [1], commandsPerSeed: 12) {
      "job \(Int.random(in: 0..<12, using: &$0))"
    }
  }

  @Test func aStateWithoutHashesPasses() {
    let report = check(.table)
    #expect(report.failure == nil && report.caveat == nil, "\(report)")
  }

  @Test(arguments: [false, true]) func aHashIsFoundAndShrunk(isInResult: Bool) throws {
    let failure = try #require(check(isInResult ? .hasherInResult : .hashValue).failure)
    #expect(failure.kind == .nondeterminism && failure.seed == 1 && failure.steps.count == 1)
    #expect(failure.message.contains("`hashValue`"), "\(failure)")
    #expect(failure.message.contains(isInResult ? "`result" : "`Lanes.lanes["), "\(failure)")
  }

  @Test func aGenericStateIsCheckedOrSaysWhyNot() {
    let named = Simulation.check(HashedTotal<Int>(), seeds: [1], commandsPerSeed: 6) { _ in 1 }
    #expect(named.failure?.kind == .nondeterminism, "\(named)")
    let secret = Simulation.check(HashedTotal<Secret>(), seeds: [1], commandsPerSeed: 6) { _ in
      Secret()
    }
    #expect(secret.description.contains("`hashValue` goes unnoticed"), "\(secret)")
  }
}

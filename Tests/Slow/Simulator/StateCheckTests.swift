import CycladesPlanted
import CycladesState
import Foundation
import Testing

@testable import CycladesTesting
@testable import CycladesSimulatorTests

private func expectFound(
  _ bug: BuggyBank.Bug, as kind: StateFailureKind, saying text: String, stepsMax: Int = 6
) throws {
  let report = BuggyBank.check(bug)
  let failure = try #require(report.failure, "\(report)")
  #expect(failure.kind == kind && failure.message.contains(text), "\(report)")
  #expect((1...stepsMax).contains(failure.steps.count), "\(report)")
}

@Suite("A replicated state in the simulator")
struct StateCheckTests {
  @Test("a correct state passes, with every kind of fault in every seed")
  func correct() {
    let report = BuggyBank.check(.none, seeds: 1...4)
    #expect(report.failure == nil, "\(report)")
    let counts = report.statistics
    let faults = [
      counts.crashes, counts.restarts, counts.partitions, counts.snapshots, counts.restores,
      counts.transfers,
    ]
    #expect(counts.seeds == 4 && counts.commands > 80 && faults.allSatisfy { $0 >= 4 }, "\(report)")
  }

  @Test(
    "a planted bug is found, classified and shrunk",
    arguments: [
      (.selfTransfer, .invariant, "`apply` breaks"),
      (.changeBeforeThrow, .invariant, "does not undo"),
      (.expiryKeepsHold, .invariant, "`advance(to:)` breaks"),
      (.deadlineStays, .invariant, "`nextDeadline`"),
      (.fieldLeftOut, .snapshot, "`BuggyBank.transferCount` was 1 and comes back as 0"),
      (.nestedFieldLeftOut, .snapshot, "`BuggyBank.audit[\"log\"].note`"),
      (.firstKey, .nondeterminism, "order of a Dictionary"),
      (.keysReturned, .nondeterminism, "`result.value["),
      (.setInCommand, .nondeterminism, "order of a Dictionary"),
      (.clock, .nondeterminism, "clock"),
      (.commandFieldLeftOut, .encoding, "`command.reward.memo.note`"),
      (.resultFieldLeftOut, .encoding, "`result.note`"),
    ] as [(BuggyBank.Bug, StateFailureKind, String)])
  func planted(bug: BuggyBank.Bug, kind: StateFailureKind, text: String) throws {
    try expectFound(bug, as: kind, saying: text)
  }

  @Test("a failing seed replays, and its shrunk commands fail without the simulator")
  func replay() throws {
    let first = try #require(BuggyBank.check(.selfTransfer, seeds: 7...200).failure)
    let again = try #require(BuggyBank.check(.selfTransfer, seeds: [first.seed!]).failure)
    #expect(first.description == again.description && first.trace == again.trace)
    var bank = BuggyBank(bug: .selfTransfer)
    for command in first.commands { _ = try bank.apply(command, .init(group: 0, slot: 1, time: 0)) }
    #expect(!bank.isBalanced)
  }

  @Test("a check that applies nothing does not pass")
  func vacuous() {
    #expect(BuggyBank.check(.none, seeds: []).failure?.kind == .nothingApplied)
    let rejected = Simulation.check(BuggyBank(bug: .none), seeds: [1], commandsPerSeed: 3) { _ in
      .transfer(from: "a", to: "b", amount: 1000)
    }
    #expect(rejected.failure?.kind == .nothingApplied, "\(rejected)")
  }

  @Test("an invariant may throw, and holds for the initial state too")
  func throwingInvariant() {
    let report = Simulation.check(BuggyBank(bug: .none), command: { $1.command(&$0) }) { bank in
      guard bank.accounts.isEmpty else { throw BuggyBank.Refusal.insufficientFunds }
      return true
    }
    #expect(report.description.contains("throws .insufficientFunds for the initial"), "\(report)")
  }

  @Test("values are compared by their parts, and a state's own == may ignore a cache")
  func differences() {
    struct Cached: Equatable {
      var cache = 0, lossy = BuggyBank.Lossy()
      static func == (a: Cached, b: Cached) -> Bool { a.lossy == b.lossy }
    }
    let pairs: [(Any, Any, String?)] = [
      ([Double.nan], [Double.nan], nil), (Data([1]), Data([1]), nil), (Data([1]), Data([2]), ""),
      (UUID(), UUID(), ""), ([Int?.none], [Int?(1)], "[0]"),
      (["a": 1], ["a": 1, "b": 2], "[\"b\"]"),
      (Set(1...50), Set((1...50).reversed()), nil), (Cached(), Cached(cache: 1), nil),
      (Cached(), Cached(cache: 1, lossy: .init(note: 1)), ".lossy.note"),
    ]
    #expect(pairs.map { Difference.betweenStates($0.0, $0.1)?.path } == pairs.map(\.2))
  }
}

@Suite("A replicated state in the simulator, at length")
struct StateCheckNightlyTests {
  @Test("a correct state passes 200 seeds, with the same events each time")
  func correct() {
    let (first, second) = (BuggyBank.check(.none), BuggyBank.check(.none))
    #expect(first.failure == nil && first.statistics.transfers >= 200, "\(first)")
    #expect(first.traceHash == second.traceHash && first.statistics == second.statistics)
  }

  @Test(
    "bugs that show only sometimes are found",
    arguments: [BuggyBank.Bug.tieByOrder, .random, .secondsClock])
  func rare(bug: BuggyBank.Bug) throws {
    try expectFound(bug, as: .nondeterminism, saying: "not deterministic", stepsMax: 100)
  }

  #if PLANTED_BUGS
    @Test("commands that lying disks lose are blamed on the cluster")
    func plantedBugIsFound() throws {
      let check = StateCheck(
        initial: BuggyBank(bug: .none), commandsPerSeed: 40, command: { $1.command(&$0) },
        invariant: { $0.isBalanced })
      let report = PlantedBug.disksLie.plant { check.run(1...200) }
      let failure = try #require(report.failure)
      #expect(failure.kind == .replication && failure.steps.count < 20, "\(report)")
    }
  #endif

  @Test("a trap names its seed and command")
  func trap() async {
    let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
      _ = BuggyBank.check(.trap)
    }
    let text = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(text.contains("trapped in seed") && text.contains("apply .transfer(from:"), "\(text)")
  }
}

import CycladesPaxos
import CycladesGroupSimulator
import CycladesPlanted
import Testing

@testable import CycladesPaxosTests

/// Clients that never pause, and that take every slot of the window as soon as it is free.
@Suite struct SteadyLoadTests {
  /// Lets a heartbeat pass, in which nodes 2 and 3 accept all and clients refill the window.
  private func saturate(_ node: inout Driver) {
    _ = node.sync()
    for peer in 2...3 as ClosedRange<UInt32> {
      _ = node.receive(.accepted(ballot(1, 1), through: node.core.last), from: peer)
    }
    while node.core.canPropose { _ = node.propose(1) }
    _ = node.wait(Driver.heartbeat / 5)
  }

  @Test("a learner is promoted although the window is always full", arguments: [1, 4])
  func promotion(window: Int) throws {
    var recovered = Recovered()
    recovered.schedule = MembershipSchedule(
      current: Membership(
        number: 3, members: [Member(id: 1), Member(id: 2), Member(id: 3, kind: .learner)]))
    var node = try Driver(recovered: recovered, window: window)
    node.lead()
    for _ in 0..<100 { saturate(&node) }
    #expect(node.core.schedule.newest.members.last?.kind == .voter)
  }

  @Test("a change of members that finds the window full succeeds when it is tried again")
  func change() throws {
    var node = try Driver(window: 4)
    node.lead()
    let members = (1...3 as ClosedRange<UInt32>).map { Member(id: NodeID($0)) }
    let wanted = members + [Member(id: 4, kind: .learner)]
    for _ in 0..<5 { saturate(&node) }
    #expect(throws: PaxosError.self) { try node.propose(members: wanted) }
    let before = node.core.commit
    for _ in 0..<20 { saturate(&node) }
    #expect(node.core.commit >= before + 60, "clients go on meanwhile")
    _ = try node.propose(members: wanted)
  }

  private func run(_ seed: UInt64, _ scenario: Scenario) -> SimulationReport {
    var options = SimulationOptions(scenario: scenario, duration: 1_500_000_000)
    options.isSteady = true
    return GroupSimulation(seed: seed, options: options).run()
  }

  @Test(
    "background duties finish, and a divergence is found within five heartbeats",
    arguments: [Scenario.swarm, .divergence, .membership])
  func simulated(scenario: Scenario) {
    let reports = (1...3).map { run($0, scenario) }
    for report in reports { #expect(report.failure == nil, "\(report)") }
    #expect(reports.contains { $0.statistics.detection != nil })
  }

  @Test("damage that a snapshot overwrites is not reported as undetected")
  func overwrittenDamage() { #expect(run(146, .turnover).failure == nil) }

  #if PLANTED_BUGS
    @Test("an audit that begins before the last verdict is sent is a bug that the simulator finds")
    func plantedBugIsFound() {
      #expect(
        PlantedBug.auditBeforeVerdict.plant { (1...5).contains { run($0, .calm).failure != nil } })
    }
  #endif

  @Test("a schedule says that clients never pause")
  func schedule() throws {
    var options = SimulationOptions()
    options.isSteady = true
    let schedule = try #require(Schedule(Schedule(seed: 1, options: options).description))
    #expect(schedule.simulation().options.isSteady)
  }
}

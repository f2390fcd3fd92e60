import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Foundation
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Member changes and elections under crashes, pauses and partitions, from one seed.
///
/// It checks that tokens grow with ballots, that a leader with a token has every earlier write, that
/// the members are what the outcomes of the calls say, and that the healed group accepts changes.
private final class MemberFaults {
  private let world: ReplicaWorld
  private var random: SplitMix
  private var violations: [String] = []
  private var tokens: [Ballot: UInt64] = [:]
  /// By node: the highest count that was applied anywhere before it led.
  private var countsBeforeLeading: [NodeID: UInt64] = [:]
  private var highestCount: UInt64 = 0
  /// Whether each node must be a member; no entry while that is unknown.
  private var expected: [NodeID: Bool] = [1: true, 2: true, 3: true, 4: false, 5: false]
  /// By node: a change with an unknown outcome may take effect until a membership after this one.
  private var unsettled: [NodeID: UInt32] = [:]
  private var call: (isAdd: Bool, node: NodeID, outcome: ReplicaWorld.Outcome)?
  private var newest = Membership(number: 0, members: [1, 2, 3].map { Member(id: $0) })
  private(set) var outcomes: [ReplicationError.Code?] = []
  var terms: Int { tokens.count }

  init(seed: UInt64) throws {
    world = try ReplicaWorld(seed: seed)
    random = SplitMix(seed: seed)
    world.observer = { [unowned self] in observe($0) }
  }

  private func pick<Value>(_ values: [Value]) -> Value {
    values[Int(random.next() % UInt64(values.count))]
  }

  func run() throws -> [String] {
    for _ in 0..<24 {
      injectFault()
      let awake = world.running.filter { !world.paused.contains($0) }
      if !awake.isEmpty {
        world.write(at: pick(awake))
        if call == nil { beginChange(at: pick(awake)) }
      }
      try world.run(for: .milliseconds(pick([1, 15, 30, 200, 700])))
    }
    heal()
    try world.run(for: .seconds(10)) { call == nil }
    if call != nil { violations.append("a call never ended") }
    world.observer = { _ in }
    for id in ReplicaWorld.ids where world.nodes[id] == nil { try? world.start(id) }
    // Every founder may have been removed, so a node that has never run may find nobody to ask.
    let node = pick(world.running)
    if let error = try world.change(.add, node, at: pick(world.running), timeout: .seconds(20)) {
      violations.append("after healing: \(error)")
    }
    if try !world.canWrite(at: node) { violations.append("after healing: no write") }
    return violations
  }

  private func injectFault() {
    let (id, other) = (pick(ReplicaWorld.ids + [world.leader ?? 1]), pick(ReplicaWorld.ids))
    let (a, b) = (ReplicaWorld.host(id), ReplicaWorld.host(other))
    switch random.next() % 12 {
    case 0: world.crash(id, isSilent: pick([false, true]))
    case 1:
      world.crash(id)
      world.move(id, toPort: pick([7200, 7300, 7400]))
      try? world.start(id)
    case 2: if world.nodes[id] != nil { world.paused.insert(id) }
    case 3: world.isolate(id)
    case 4: if a != b { world.world.block(from: a, to: b, true) }
    case 5: if a != b { world.world.reset(a, b) }
    default: heal()
    }
  }

  private func heal() {
    world.paused = []
    for id in ReplicaWorld.ids { world.isolate(id, false) }
    for id in ReplicaWorld.ids where world.nodes[id] == nil { try? world.start(id) }
  }

  private func beginChange(at id: NodeID) {
    let node = pick(ReplicaWorld.ids)
    let isAdd = expected[node].map { $0 == (random.next() % 4 == 0) } ?? pick([false, true])
    let timeout = Duration.milliseconds(pick([40, 400, 3000]))
    call = (isAdd, node, world.begin(isAdd ? .add : .remove, node, at: id, timeout: timeout))
  }

  private func observe(_ id: NodeID) {
    if let replica = world.nodes[id]?.core?.host.member(0) {
      observe(replica, of: id)
    } else {
      countsBeforeLeading[id] = highestCount
    }
    guard let (isAdd, node, outcome) = call, outcome.result != nil else { return }
    call = nil
    outcomes.append(outcome.error?.code)
    if outcome.error?.code == .unknown { (expected[node], unsettled[node]) = (nil, newest.number) }
    if outcome.isDone, unsettled[node].map({ newest.number > $0 + 1 }) ?? true {
      (expected[node], unsettled[node]) = (isAdd, nil)
      if isAdd, !newest.members.contains(where: { $0.id == node && $0.kind.votes }) {
        violations.append("add returned before node \(node) voted: \(newest)")
      }
    }
    checkMembers()
  }

  private func observe(_ replica: Group, of id: NodeID) {
    let count = world.count(at: id)
    highestCount = max(highestCount, count)
    if !replica.leads { countsBeforeLeading[id] = highestCount }
    if replica.core.schedule.newest.number > newest.number {
      newest = replica.core.schedule.newest
      checkMembers()
    }
    guard let token = world.token(id) else { return }
    let ballot = replica.core.ballot
    if !replica.leads { violations.append("node \(id) has a token, but does not lead") }
    if tokens.updateValue(token, forKey: ballot) == token { return }
    if count < countsBeforeLeading[id] ?? 0 { violations.append("leader \(id) lacks writes") }
    let inOrder = tokens.sorted { $0.key < $1.key }.map(\.value)
    if zip(inOrder, inOrder.dropFirst()).contains(where: >=) {
      violations.append("tokens do not grow: \(tokens)")
    }
  }

  private func checkMembers() {
    for (node, isMember) in expected
    where node != call?.node && isMember != newest.members.contains(where: { $0.id == node }) {
      violations.append("node \(node) must\(isMember ? "" : " not") be in \(newest)")
    }
  }
}

@Suite struct MemberFaultTests {
  @Test(arguments: UInt64(1)...2) func changesAreHonestAndTokensGrow(seed: UInt64) throws {
    #expect(try MemberFaults(seed: seed).run() == [])
  }
}

@Suite struct MemberFaultNightlyTests {
  /// `CYCLADES_MEMBER_SEEDS` replaces the number of seeds, or as `FIRST-LAST` selects some.
  @Test func changesAreHonestAndTokensGrow() throws {
    let bounds = (ProcessInfo.processInfo.environment["CYCLADES_MEMBER_SEEDS"] ?? "2000")
      .split(separator: "-").compactMap { UInt64($0) }
    var outcomes: [ReplicationError.Code?: Int] = [:]
    var terms = 0
    for seed in (bounds.count > 1 ? bounds[0] : 1)...(bounds.last ?? 1) {
      let simulation = try MemberFaults(seed: seed)
      let violations = try simulation.run()
      #expect(violations == [], "seed \(seed)")
      for code in simulation.outcomes { outcomes[code, default: 0] += 1 }
      terms += simulation.terms
    }
    let counts = [nil, .notDone, .unknown].map { outcomes[$0, default: 0] }
    print("\(terms) terms; changes done, not done, unknown: \(counts)")
  }

  #if PLANTED_BUGS
    @Test(arguments: PlantedBug.ofMemberChanges) func plantedBugIsFound(bug: PlantedBug) throws {
      for seed: UInt64 in 1...300 {
        if let violation = try bug.plant({ try MemberFaults(seed: seed).run().first }) {
          return bug.reportFound(seed: seed, violation)
        }
      }
      Issue.record("\(bug) was not found")
    }
  #endif
}

import CycladesGroupSimulator
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTesting
import CycladesTransport

/// Faults of a real network that random ones of a few seconds do not reach.
extension NodeCluster {
  /// A short run of three founders and no other faults, which precedes the main run of some seeds.
  enum Prelude {
    case hastyFounders, lateAndWipedFounders, forgottenConnections, slowCatchUp

    init?(seed: UInt64) {
      switch seed % 7 {
      case 1: self = .hastyFounders
      case 3, 5: self = .lateAndWipedFounders
      case 2: self = .forgottenConnections
      case 4: self = .slowCatchUp
      default: return nil
      }
    }

    func foundingWait(insteadOf drawn: Duration?) -> Duration? {
      switch self {
      case .hastyFounders: drawn ?? .milliseconds(500)
      case .lateAndWipedFounders: nil
      case .forgottenConnections, .slowCatchUp: drawn
      }
    }
  }

  func run(_ prelude: Prelude) -> NodeSimulationReport {
    switch prelude {
    case .hastyFounders: foundTwice()
    case .lateAndWipedFounders: foundOnce()
    case .forgottenConnections: forgetConnections()
    case .slowCatchUp: catchUpOnSlowLinks()
    }
    return report()
  }

  /// While one link of the healed cluster is broken, every node must serve.
  func checkBrokenLink(serving clients: [RegisterClient]) {
    expectEventually("the cluster is not whole before a link breaks", isPlaced)
    let order = existingNodes.shuffled(using: &random)
    guard failure == nil, order.count >= 3 else { return }
    let (a, b) = (order[0], order[1])
    note("the link between nodes \(a + 1) and \(b + 1) breaks")
    for (from, to) in [(a, b), (b, a)] { world.block(from: from, to: to, true) }
    // The nodes have missed each other by then.
    drive(until: world.now + .seconds(1))
    expectEventually("a broken link is not bypassed") {
      [a, b].allSatisfy { nodes[$0].store?.status.nodes.allSatisfy(\.isConnected) == true }
    }
    let goals = clients.map { $0.answered + 5 }
    expectEventually("a client gets no replies while a link is broken") {
      zip(clients, goals).allSatisfy { $0.answered >= $1 }
    }
    for (from, to) in [(a, b), (b, a)] { world.block(from: from, to: to, false) }
  }

  func keyCount(on index: Int) -> Int {
    nodes[index].store?.status.shards.reduce(0) { $0 + $1.keys } ?? 0
  }

  /// Writes keys through a node, and waits until some nodes have as many.
  func write(_ count: Int, of byteCount: Int, on holders: [Int]) {
    let value = String(repeating: "v", count: byteCount)
    expectEventually("the keys are not written") {
      for key in 0..<count {
        admin.ask(plainAddress(holders[0]), "SET order:\(key) \(value)")
        // With tiny limits a value takes dozens of entries.
        for _ in 0..<1000 where !admin.isIdle { drive(until: world.now + .milliseconds(5)) }
      }
      drive(until: world.now + .milliseconds(200))
      return holders.allSatisfy { keyCount(on: $0) == count }
    }
  }

  /// Two founders serve after their founding wait. Then the third starts, one of the two loses its disk, and the other returns at
  /// a random time. Whether or not the empty ones have founded a cluster by then, it must keep its keys.
  private func foundTwice() {
    let order = Array(0..<3).shuffled(using: &random)
    let (survivor, wiped, late) = (order[0], order[1], order[2])
    let count = 20
    decommission(late)
    write(count, of: 10, on: [survivor, wiped])
    // The superblock then has the commit indices.
    drive(until: world.now + .seconds(2))
    note("node \(wiped + 1) loses its disk, and node \(late + 1) is about to start")
    decommission(wiped)
    crash(survivor, isSilent: true, outage: .milliseconds(random.uniform(0...5_000)))
    for index in [wiped, late] {
      schedule(after: .milliseconds(random.uniform(0...1_000))) { [unowned self] in
        world.revive(index)
        add(index, version: swarm.firstVersion)
      }
    }
    for _ in 0..<160 where failure == nil {
      admin.ask(plainAddress(late), "INCR visits")
      drive(until: world.now + .milliseconds(50))
    }
    if keyCount(on: survivor) < count {
      fail(.durability, "node \(survivor + 1) has given up its keys to a second cluster")
    }
  }

  /// A firewall drops all connections between the nodes without a word.
  private func forgetConnections() {
    let order = Array(0..<3).shuffled(using: &random)
    write(1, of: 1, on: order)
    drive(until: world.now + .milliseconds(random.uniform(0...2_000)))
    note("all connections between the nodes fall silent")
    for index in 0..<3 { world.forget(index, (index + 1) % 3) }
    let start = world.now
    write(2, of: 1, on: order)
    if failure == nil, world.now - start > .seconds(6) {
      fail(.liveness, "writes resumed \(world.now - start) after the connections fell silent")
    }
  }

  /// A node that has missed several versions of every key must get little more than one.
  private func catchUpOnSlowLinks() {
    let index = random.index(below: 3)
    let others = (0..<3).filter { $0 != index }
    let (count, valueBytes) = (30, 40_000)
    write(1, of: 1, on: Array(0..<3))
    crash(index, isSilent: random.chance(500), outage: .seconds(3600))
    for _ in 0..<4 { write(count, of: valueBytes, on: others) }
    drive(until: world.now + .seconds(1))
    // The node may wait for two snapshots, at one disk write a part. With parts below 2 KiB that takes
    // up to 24 s, and only the fastest link carries the data in the time that is left.
    let rate = 80_000 << max(random.index(below: 4), swarm.knobs.snapshotPartBytes < 2048 ? 3 : 0)
    note("node \(index + 1) returns on links of \(rate) bytes a second")
    limitLinks(to: index, rate)
    func sentBytes() -> Int { others.reduce(0) { $0 + world.sentBytes(from: $1, to: index) } }
    let (before, start) = (sentBytes(), world.now)
    revive(index)
    expectEventually("a node does not catch up on a slow link") { keyCount(on: index) == count }
    guard failure == nil, let duplicates = nodes[index].store?.duplicateFrames else { return }
    // Heartbeats take a few kilobytes a second, and a short log is replayed rather than replaced.
    let allowed =
      count * valueBytes * 13 / 10 + shardCount * (256 << 10)
      + Int((world.now - start) / .seconds(1) * 20_000)
    if duplicates > 0 || sentBytes() - before > allowed {
      fail(
        .liveness,
        "a catch-up of \(count * valueBytes) bytes took \(sentBytes() - before), with \(duplicates) "
          + "duplicate frames")
    }
  }
}

import CycladesGroupSimulator
import CycladesPaxos
import CycladesTesting
import CycladesTransport

/// Fault injection, driven by the seed.
extension NodeCluster {
  /// Injects faults at random intervals.
  func scheduleFault() {
    schedule(after: .milliseconds(Int64(random.uniform(50...swarm.faultInterval)))) {
      [unowned self] in
      fault()
      scheduleFault()
    }
  }

  private func fault() {
    let index = someNode()
    let outage = Duration.milliseconds(Int64(random.uniform(20...2_500)))
    switch swarm.faults[random.index(below: swarm.faults.count)] {
    case .crash: crash(index, isSilent: random.chance(400), outage: outage)
    case .powerCut: crashSeveral(outage)
    case .pause: pause(index, outage)
    case .isolation: isolate(index, outage)
    case .oneWayCut: cutOneWay(index, outage)
    case .brokenLink:
      statistics.partitions += 1
      let other = someNode()
      note("the link between nodes \(index + 1) and \(other + 1) breaks for \(outage * 2)")
      set([(index, other), (other, index)], for: outage * 2)
    case .forgottenConnections:
      statistics.resets += 1
      let others = random.chance(500) ? existingNodes : [someNode()]
      note("the connections of node \(index + 1) to \(others.map { $0 + 1 }) fall silent")
      for other in others { world.forget(index, other) }
    case .slowLinks:
      let rate = 10_000 << random.index(below: 7)
      note("the links to node \(index + 1) carry \(rate) bytes a second for \(outage * 2)")
      limitLinks(to: index, rate)
      schedule(after: outage * 2) { [unowned self] in limitLinks(to: index, nil) }
    case .reset:
      statistics.resets += 1
      world.reset(index, random.chance(250) ? nodes.count : someNode())
    case .stalledDisk:
      breakDisk(index, .stalled, outage)
    case .brokenDisk:
      breakDisk(index, random.chance(500) ? .full : .failing, outage)
    case .fullDisk: fillDisks(random.chance(300) ? Array(nodes.indices) : [index], outage)
    case .idleClients:
      if options.isSteady { return }
      note("the clients are idle for \(outage)")
      clientsIdleUntil = world.now + outage
    case .wrongClock:
      // Only one node's clock goes wrong: cluster time needs most clocks to be right, and of two
      // clocks it ignores the later.
      guard options.nodes > 1 else { return }
      let index = badClock ?? index
      badClock = index
      statistics.clockFaults += 1
      var offset = Int64(random.uniform(0...20_000_000)) - 10_000_000
      // Two nodes without the third trust the earlier clock, unless their log time is later. Keys
      // that they write then expire early by that offset once the third is back. The store allows
      // that, so keep the offset too small to expire a key.
      if !history.hasWrites(toKeys: options.keys) {
        offset = max(offset, -RegisterClient.lifetime / 2)
      }
      note("the clock of node \(index + 1) is off by \(offset) ms")
      world.setClock(of: index, offset: .milliseconds(offset), drift: 0)
    }
  }

  /// Kills a process, or with `isSilent` its machine, and restarts it after the outage.
  func crash(_ index: Int, isSilent: Bool, outage: Duration) {
    guard nodes[index].isUp else { return }
    statistics.crashes += 1
    note("node \(index + 1) crashes\(isSilent ? " with its machine" : "") for \(outage)")
    world.crash(index, isSilent: isSilent)
    releaseCrashed(index)
    let wakesAt = world.now + outage
    nodes[index].wakesAt = wakesAt
    schedule(after: outage) { [unowned self] in
      guard !nodes[index].isUp, nodes[index].wakesAt == wakesAt else { return }
      revive(index)
    }
  }

  func revive(_ index: Int) {
    world.revive(index)
    boot(index)
  }

  /// A power cut: some or all at once.
  private func crashSeveral(_ outage: Duration) {
    for index in nodes.indices where random.chance(700) {
      crash(index, isSilent: true, outage: outage + .milliseconds(Int64(random.uniform(0...200))))
    }
  }

  func pause(_ index: Int, _ outage: Duration) {
    guard nodes[index].isUp, nodes[index].wakesAt == nil else { return }
    statistics.pauses += 1
    note("node \(index + 1) pauses for \(outage)")
    let wakesAt = world.now + outage
    nodes[index].wakesAt = wakesAt
    schedule(after: outage) { [unowned self] in
      if nodes[index].isUp, nodes[index].wakesAt == wakesAt { nodes[index].wakesAt = nil }
    }
  }

  /// Partitions a node from the other nodes, and sometimes from the clients too.
  private func isolate(_ index: Int, _ outage: Duration) {
    statistics.partitions += 1
    let others = nodes.indices.filter { $0 != index } + (random.chance(300) ? [nodes.count] : [])
    note("node \(index + 1) is cut off for \(outage)")
    set(others.flatMap { [(index, $0), ($0, index)] }, for: outage)
  }

  private func cutOneWay(_ index: Int, _ outage: Duration) {
    statistics.partitions += 1
    let other = someNode()
    note("the link from node \(index + 1) to node \(other + 1) is cut for \(outage)")
    set([(index, other)], for: outage)
  }

  /// Cuts links for a while.
  func set(_ links: [(from: Int, to: Int)], for outage: Duration) {
    for link in links { world.block(from: link.from, to: link.to, true) }
    schedule(after: outage) { [unowned self] in
      for link in links { world.block(from: link.from, to: link.to, false) }
    }
  }

  /// Limits the bandwidth from every other node to one.
  func limitLinks(to index: Int, _ bytesPerSecond: Int?) {
    for other in nodes.indices {
      world.limit(from: other, to: index, bytesPerSecond: bytesPerSecond)
    }
  }

  private func breakDisk(_ index: Int, _ disk: World.Disk, _ outage: Duration) {
    guard nodes[index].isUp else { return }
    statistics.diskFaults += 1
    note("the disk of node \(index + 1) is \(disk) for \(outage)")
    world.setDisk(of: index, disk)
    if disk != .stalled { brokenDisks.insert(index) }
    schedule(after: outage) { [unowned self] in world.setDisk(of: index, .well) }
  }

  /// Takes all free space, but leaves allocated blocks writable. The nodes must stay up.
  private func fillDisks(_ indices: [Int], _ outage: Duration) {
    statistics.diskFaults += 1
    note("the disks of nodes \(indices.map { $0 + 1 }) have no free space for \(outage)")
    workload.mayLackSpace = true
    for index in indices { world.freeBytes[index] = 0 }
    schedule(after: outage) { [unowned self] in
      for index in indices { world.freeBytes[index] = nil }
    }
  }

  /// Ends all faults.
  func healAll() {
    world.freeBytes = [:]
    for from in 0..<world.hostCount {
      for to in 0..<world.hostCount { world.block(from: from, to: to, false) }
    }
    for index in nodes.indices { limitLinks(to: index, nil) }
    for index in nodes.indices where nodes[index].exists {
      world.setDisk(of: index, .well)
      nodes[index].isUp ? (nodes[index].wakesAt = nil) : revive(index)
    }
  }
}

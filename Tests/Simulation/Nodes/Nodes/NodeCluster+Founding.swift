import CycladesGroupSimulator
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTesting
import CycladesTransport

/// Late and wiped founders without a founding wait.
extension NodeCluster {
  /// Whether a majority has decided something, so that the cluster survives the loss of a founder.
  var isFounded: Bool {
    nodes.compactMap(\.store).contains { $0.groups.contains { $0.commit > 0 } }
  }

  /// Two founders wait for the third, and found the cluster with it although some crash meanwhile. Then
  /// two lose their disks while the third is away, and must found no second cluster.
  func foundOnce() {
    var order = Array(0..<3).shuffled(using: &random)
    decommission(order[2])
    expectNoService(by: [order[0], order[1]], "a cluster serves without node \(order[2] + 1)")
    replace(order[2])
    for index in order where random.chance(500) {
      schedule(after: .microseconds(random.uniform(0...60_000))) { [unowned self] in
        crash(index, isSilent: random.chance(500), outage: .milliseconds(random.uniform(1...500)))
      }
    }
    drive(until: world.now + .milliseconds(60))
    let count = 20
    write(count, of: 10, on: order)
    // Before or after the cluster has an origin.
    drive(until: world.now + .seconds(random.chance(500) ? 2 : 5))

    order.shuffle(using: &random)
    let (survivor, wiped) = (order[2], [order[0], order[1]])
    let outage = Duration.milliseconds(random.uniform(1_000...20_000))
    if random.chance(500) {
      crash(survivor, isSilent: random.chance(500), outage: outage)
    } else {
      set(wiped.flatMap { [($0, survivor), (survivor, $0)] }, for: outage)
    }
    for index in wiped { decommission(index) }
    for index in wiped { replace(index) }
    // Until well after the survivor's return.
    expectNoService(by: wiped, "a second cluster serves", for: outage + .seconds(4))
    if keyCount(on: survivor) < count {
      fail(.durability, "node \(survivor + 1) has given up its keys to a second cluster")
    }
  }

  /// Starts a founder whose disk was deleted.
  private func replace(_ index: Int) {
    note("node \(index + 1) has an empty disk")
    world.revive(index)
    add(index, version: swarm.firstVersion)
  }

  /// Fails if one of some nodes leads a group. They restart now and then.
  private func expectNoService(by indices: [Int], _ message: String, for duration: Duration? = nil)
  {
    let end = world.now + (duration ?? .milliseconds(random.uniform(0...20_000)))
    while failure == nil, world.now < end {
      let index = indices[random.index(below: indices.count)]
      if random.chance(20) { crash(index, isSilent: random.chance(500), outage: .milliseconds(40)) }
      drive(until: world.now + .milliseconds(100))
      let groups = indices.compactMap { nodes[$0].store }.flatMap(\.groups)
      if groups.contains(where: { $0.role == .leader }) { fail(.agreement, message) }
    }
  }
}

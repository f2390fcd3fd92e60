import CycladesServer
import CycladesStore
import CycladesTransport

/// Shards that are split in the middle of everything else.
extension NodeCluster {
  /// Shards that the cluster begins with; each may be split once. One alone is led near its clients.
  var shardCount: Int { seed % 2 == 0 ? 1 : 2 }

  /// Has some node split some shard after a while, and again: until the cluster has no spare ones left,
  /// which it then says itself.
  func scheduleSplit() {
    schedule(after: .milliseconds(Int64(random.uniform(100...2_500)))) { [unowned self] in
      let shard = random.index(below: shardCount)
      ask("SPLIT \(shard)", of: someNode())
      if options.hasFaults, random.chance(500) { cancelSplit(of: shard) }
      scheduleSplit()
    }
  }

  /// Has some node change the map, or refuse to.
  func ask(_ change: String, of node: Int) {
    note("node \(node + 1) is asked to \(change)")
    admin.ask(plainAddress(node), "CYCLADES NODES \(change)")
  }

  /// Cancels a split at any moment of it, or at the worst.
  private func cancelSplit(of shard: Int) {
    if random.chance(500) { return ambush(until: world.now + .seconds(1)) }
    schedule(after: .milliseconds(Int64(random.uniform(0...700)))) { [unowned self] in
      ask("CANCEL \(shard)", of: someNode())
    }
  }

  /// Stops the first node that has frozen slots, so that another leader is told to cancel while it may still go on.
  private func ambush(until end: Instant) {
    for index in nodes.indices {
      guard let split = nodes[index].store?.frozenSplit else { continue }
      if !ambushed.contains(where: split.isSame) { ambushed.append(split) }
      let outage = Duration.milliseconds(Int64(random.uniform(20...1_500)))
      random.chance(500) ? pause(index, outage) : crash(index, isSilent: false, outage: outage)
      for other in nodes.indices where nodes[other].isUp {
        ask("CANCEL \(split.source)", of: other)
      }
      return
    }
    if world.now < end {
      schedule(after: .milliseconds(1)) { [unowned self] in ambush(until: end) }
    }
  }

  /// Whether all splits that were begun are done or taken back, as every node knows.
  func areSplitsOver() -> Bool {
    let stores = nodes.compactMap(\.store)
    guard stores.count == nodes.count(where: \.exists),
      stores.allSatisfy({ $0.areSplitsOver && $0.splits == stores[0].splits })
    else { return false }
    statistics.splits = stores[0].splits.count
    statistics.thawed = ambushed.count { !stores[0].splits.contains(where: $0.isSame) }
    return true
  }
}

/// Sends single commands, whose answers do not matter: what they bring about is looked at.
final class AdminClient: Endpoint {
  private let reactor: Reactor
  private var commands: [ConnectionID: String] = [:]

  init(_ reactor: Reactor) { self.reactor = reactor }

  func ask(_ address: SocketAddress, _ command: String) {
    let connection = reactor.connect(to: address, timeout: .seconds(1), endpoint: self)
    commands[connection] = command
  }

  func opened(_ connection: ConnectionID) {
    if let command = commands[connection] { reactor.send(connection, copying: command + "\r\n") }
  }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    reactor.close(connection, flush: false)
    return Progress(consumed: bytes.byteCount)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) { commands[connection] = nil }
}

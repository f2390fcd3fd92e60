import CycladesServer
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
      let node = someNode()
      note("node \(node + 1) is asked to split shard \(shard)")
      admin.ask(plainAddress(node), "CYCLADES NODES SPLIT \(shard)")
      scheduleSplit()
    }
  }

  /// Whether all splits that were begun are done, as every node knows.
  func areSplitsDone() -> Bool {
    let unfinished = nodes.compactMap { $0.store?.unfinishedSplits }
    statistics.splits = nodes.compactMap { $0.store?.splits }.max() ?? 0
    return unfinished.count == nodes.count(where: \.exists) && unfinished.allSatisfy { $0 == 0 }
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

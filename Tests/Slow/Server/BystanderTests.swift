import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

/// The first node has no replica of the shard that loses its majority, and so cannot see that it is down.
@Suite("Clients that share a batch or a group with those of a shard that is down")
final class BystanderTests {
  private let cluster: VirtualCluster
  private var down = 0
  private var paused: Set<Int> = []
  /// The shards that keep their leader and their majority.
  private var healthy: [Int] = []

  private static let shardCount = 16
  private static let script =
    #"EVAL "redis.call('INCR', ARGV[1]) redis.call('INCR', ARGV[2]) return 'OK'" 0 @ #"#

  init() throws {
    cluster = try VirtualCluster(nodes: 5) {
      $0.shards = Self.shardCount
      $0.spareShards = 0
    }
    let members = cluster.stores[0]!.status.shards.map { Set($0.members.map { Int($0) - 1 }) }
    let leaders = (0..<Self.shardCount).map { shard in
      cluster.stores.indices.first { cluster.stores[$0]!.status.shards[shard].role == "leader" }!
    }
    for shard in members.indices where !members[shard].contains(0) {
      down = shard
      paused = Set(members[shard].sorted().prefix(2))
      healthy = members.indices.filter {
        !members[$0].isSuperset(of: paused) && !paused.contains(leaders[$0])
      }
      if healthy.count(where: { $0 < down }) > 0, healthy.count(where: { $0 > down }) > 1 { return }
    }
    Issue.record("no shard lies between healthy ones")
  }

  deinit { cluster.stop() }

  private func key(_ name: String, in shard: Int) -> String {
    let table = SlotTable(foundingCount: Self.shardCount)
    return (0...).lazy.map { "\(name)\($0)" }.first {
      let bytes = Array($0.utf8)
      return table.shard(of: bytes.rawSpan) == shard
    }!
  }

  /// Sends a command for each client at once, and checks that only those of the lost shard wait.
  private func check(_ command: String, reply: String, isHomeDown: Bool) throws {
    let last = try #require(healthy.last)
    let first = try #require(isHomeDown ? healthy.first { $0 > down } : healthy.first)
    func line(_ client: Int) -> String {
      command.replacing("@", with: key("a\(client)-", in: last))
        .replacing("#", with: key("b\(client)-", in: client % 2 == 0 ? first : down))
    }
    let clients = (0..<80).map { _ in cluster.client(of: 0) }
    // A script is known to be interactive from its first call on.
    #expect(clients[0].call(line(0)) == reply)
    cluster.run(for: .milliseconds(100))
    cluster.paused = paused
    for (index, client) in clients.enumerated() { client.write([line(index)]) }
    cluster.run(for: .milliseconds(3500))
    #expect(clients.map { $0.take() } == clients.indices.map { $0 % 2 == 0 ? reply : "" })
    // No key of theirs has stayed locked.
    for index in stride(from: 0, to: clients.count, by: 2) {
      #expect(clients[index].call(line(index)) == reply)
    }
  }

  @Test(arguments: [false, true]) func writes(isHomeDown: Bool) throws {
    try check("MSET @ 1 # 1", reply: "+OK", isHomeDown: isHomeDown)
  }

  @Test func reads() throws {
    try check("MGET @ #", reply: "nil nil", isHomeDown: false)
  }

  @Test(.enabled(if: Script.isSupported)) func scripts() throws {
    try check(Self.script, reply: "OK", isHomeDown: false)
  }
}

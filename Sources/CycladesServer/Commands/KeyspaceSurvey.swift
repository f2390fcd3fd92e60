import CycladesPaxos
import CycladesReplication
import CycladesStore

/// The figures of INFO that describe the data and not a node. Only a shard's leader has them all,
/// so on the plain port they are collected from all nodes.
///
/// A reactor's answer consists of records of 64-bit integers: first its `KeyspaceCounters`, then
/// `| shard | is leader | database | keys | expiring | mean TTL | with expiring fields |` for each
/// replica and database.
struct KeyspaceSurvey: FanOutCommand {
  /// The keys of one database.
  struct Database {
    var keys = 0
    var expiring = 0
    var withExpiringFields = 0
    /// The sum of the keys' times to live, in milliseconds.
    fileprivate var timeToLive = 0.0

    var meanTimeToLive: Int { Int(min(timeToLive / Double(max(expiring, 1)), 0x1p62)) }
  }

  /// Clients check their connections with INFO, so no other node may hold it up for long.
  var timeout: ClusterQueries.Timeout { .init(duration: .milliseconds(250), outlastsStalls: false) }

  /// How many keys a reactor samples for `avg_ttl`.
  private static let sampleCount = 512

  init?(request: borrowing Arguments) {
    let choice = Info.Choice(request)
    guard choice.includes("stats") || choice.includes("keyspace") else { return nil }
  }

  func perform(on node: StoreNode) -> [[UInt8]] {
    let cluster = node.cluster
    var records = [KeyspaceCounters(of: node).numbers]
    let replicas = cluster.table.shards.compactMap { id in
      cluster.host.shard(UInt32(id)).map { (id, $0) }
    }
    for (id, shard) in replicas {
      let isLeader = cluster.host.leader(of: UInt32(id)) == cluster.id
      let times = shard.meanTimesToLive(
        at: cluster.host.time, sampleCount: max(Self.sampleCount / replicas.count, 4))
      // Database 0 is always there, so that an empty shard is known as such.
      for (database, counts) in shard.keyCounts.enumerated() where database == 0 || counts.keys > 0
      {
        let time = Int(min(times[database], 0x1p62))
        records.append([
          id, isLeader ? 1 : 0, database, counts.keys, counts.expiring, time,
          counts.withExpiringFields,
        ])
      }
    }
    return records.map { numbers in
      var record = Reply()
      for number in numbers { record.append(littleEndian: Int64(number)) }
      return record.bytes
    }
  }

  /// Adds the client's reactor to the answers of the others, and sums them up.
  func complete(for client: ClientConnection) -> (KeyspaceCounters, databases: [Database]) {
    let (node, cluster) = (client.node, client.node.cluster)
    let own = ClusterQueries.Answer(
      node: cluster.id, reactor: cluster.share.index, records: perform(on: node))
    var shards: [Int: [[Int]]] = [:]
    for answer in [own] + node.commands.answers {
      let records = answer.records.map(Self.numbers)
      guard let counters = records.first else { continue }
      node.statistics.lastCounters[answer.node, default: [:]][answer.reactor] =
        KeyspaceCounters(counters)
      let rows = records.dropFirst().filter { $0.count >= 7 }
      for (shard, rows) in Dictionary(grouping: rows, by: { $0[0] })
      where shards[shard] == nil || rows[0][1] == 1 {
        shards[shard] = rows
      }
    }
    // A node that did not answer counts with its last answer, so that the sums do not fall.
    let nodes = Set(client.port == .plain ? cluster.knownNodes : []).union([cluster.id])
    let counters = nodes.flatMap { node.statistics.lastCounters[$0, default: [:]].values }
    var rows = Array(shards.values.joined())
    // Cluster clients add up the masters, so a master counts only the shards that it leads.
    if client.port == .cluster, rows.contains(where: { $0[1] == 1 }) {
      rows.removeAll { $0[1] == 0 }
    }
    var databases = [Database](repeating: Database(), count: KeyName.databaseCount)
    for row in rows where databases.indices.contains(row[2]) {
      databases[row[2]].keys += row[3]
      databases[row[2]].expiring += row[4]
      databases[row[2]].withExpiringFields += row[6]
      databases[row[2]].timeToLive += Double(row[4]) * Double(row[5])
    }
    return (counters.reduce(KeyspaceCounters([]), +), databases)
  }

  private static func numbers(in record: [UInt8]) -> [Int] {
    stride(from: 0, to: record.count, by: 8).compactMap {
      record.rawSpan.littleEndianInteger(at: $0, as: Int64.self).map { Int($0) }
    }
  }
}

extension KeyspaceCounters {
  /// The counters of one reactor.
  fileprivate init(of node: StoreNode) {
    node.memory.collectEvictions()
    let stats = node.cluster.localShards.reduce(into: KeyspaceStats()) { $0 += $1.keyspaceStats }
    self.init(
      [
        stats.hits, stats.misses, stats.expired, node.statistics.counters.evictedKeys,
        stats.expiredFields,
      ]
      .map { Int(clamping: $0) })
  }
}

import CycladesPaxos
import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer

/// Of four shards, `b` is in the first, `c` in the second, `d` in the third and `a` in the last.
@Suite("The lowest cluster version that is served")
struct VersionFloorTests {
  private func versions(_ cluster: VirtualCluster) -> Set<ClusterVersion> {
    Set(cluster.stores.compactMap { $0?.lowestVersion })
  }

  @Test("a new cluster begins at the latest version, also without a founder", arguments: [1, 4])
  func founding(shards: Int) throws {
    let cluster = try VirtualCluster(absent: [2]) {
      ($0.shards, $0.foundingWait) = (shards, .milliseconds(1500))
    }
    defer { cluster.stop() }
    #expect(cluster.client(of: 1).call("SET a 1; OBJECT IDLETIME a").hasPrefix("+OK -ERR"))
    #expect(cluster.run { versions(cluster) == [.latest] })
    cluster.version = .floor
    try cluster.start(2)
    #expect(cluster.run { cluster.stores[2]?.failure?.code == .incompatibleVersion })
  }

  @Test("a founder of the last release keeps a new cluster at its version")
  func olderFounder() throws {
    let cluster = try VirtualCluster {
      if $0.node.rawValue == 3 { $0.supportedVersion = .floor }
    }
    defer { cluster.stop() }
    #expect(cluster.client(of: 2).call("INCR n") == ":1")
    #expect(versions(cluster) == [.floor])
  }

  @Test(
    "an old log switches before its first read or write, without an absent node",
    arguments: [ClusterVersion.v1, .v4, .v5, .v6])
  func oldLog(version: ClusterVersion) throws {
    let cluster = try VirtualCluster(version: version) { ($0.shards, $0.spareShards) = (4, 0) }
    defer { cluster.stop() }
    for key in ["a", "b"] {
      #expect(cluster.client(of: 0).call("ZADD \(key) inf m") == ":1")
    }
    #expect(versions(cluster) == [version])
    for node in 0..<3 { cluster.kill(node) }
    cluster.version = .latest
    for node in 0..<2 { try cluster.start(node) }
    // Before version 7 the score is 0.
    let (reader, writer) = (cluster.client(of: 0), cluster.client(of: 1))
    reader.write(["ZINTER 2 a a WEIGHTS 1 0 AGGREGATE MIN WITHSCORES"])
    writer.write(["ZINTERSTORE b 2 b b WEIGHTS 1 0 AGGREGATE MIN", "ZRANGE b 0 0 WITHSCORES"])
    #expect(reader.awaitReplies() == "m inf")
    #expect(writer.awaitReplies() == ":1 m inf")
    cluster.run(for: .seconds(1))
    #expect(versions(cluster) == [.floor])
    try cluster.start(2)
    #expect(cluster.run { versions(cluster) == [.latest] })
  }

  @Test("a node can go back until it has had a quorum")
  func mistakenStart() throws {
    let cluster = try VirtualCluster(version: .v6)
    defer { cluster.stop() }
    func restart(_ nodes: Range<Int>, at version: ClusterVersion) throws {
      for node in 0..<3 { cluster.kill(node) }
      cluster.version = version
      for node in nodes { try cluster.start(node) }
      cluster.run(for: .seconds(3))
    }
    try restart(0..<1, at: .latest)
    try restart(0..<3, at: .v6)
    #expect(cluster.client(of: 0).call("INCR n") == ":1")
    try restart(0..<2, at: .latest)
    let error = #expect(throws: ReplicationError.self) { try restart(0..<1, at: .v6) }
    #expect(error?.code == .incompatibleVersion)
  }
}

import CycladesSupport
import CycladesClient
import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging
import Testing

@testable import CycladesServer

/// Nodes that gossip over links that a test cuts, in virtual time.
private struct Sentinels {
  var elections: [NodeID: MasterElection] = [:]
  var cut: Set<Set<NodeID>> = []
  /// The nodes that each has reported lost.
  var lost: [NodeID: [NodeID]] = [:]
  private let nodes: [NodeID] = [1, 2, 3]
  private var now = Instant.current()
  private var time: UInt64 = 1

  init() {
    for node in nodes { elections[node] = MasterElection(own: node) }
    run()
  }

  var masters: [NodeID?] { nodes.map { elections[$0]?.master } }

  mutating func run(steps: Int = 40) {
    for _ in 0..<steps {
      (now, time) = (now + .milliseconds(100), time + 100)
      for node in nodes where elections[node] != nil {
        let peers = nodes.filter {
          $0 != node && elections[$0] != nil && !cut.contains([node, $0])
        }
        let view = MasterElection.View(
          nodes: nodes, connected: Set(peers), isServing: !peers.isEmpty, now: now, time: time)
        lost[node, default: []] += elections[node]!.step(view)
        let hello = SentinelHello(SentinelHello(vote: elections[node]!.vote).bytes.rawSpan)!
        for peer in peers { _ = elections[peer]!.receive(hello.vote, from: node) }
      }
    }
  }
}

@Suite("The sentinels' master")
struct MasterElectionTests {
  @Test("a lost master is replaced once, and does not get its place back")
  func crash() {
    var cluster = Sentinels()
    #expect(cluster.masters == [1, 1, 1])
    cluster.elections[1] = nil
    cluster.run(steps: 5)
    #expect(cluster.masters == [nil, 2, 2])
    cluster.elections[1] = MasterElection(own: 1)
    cluster.run()
    #expect(cluster.masters == [2, 2, 2] && cluster.lost == [1: [], 2: [1], 3: [1]])
  }

  @Test("a node that is cut off blames nobody", arguments: [1, 3] as [NodeID])
  func partition(node: NodeID) {
    var cluster = Sentinels()
    for peer: NodeID in [1, 2, 3] {
      cluster.cut.insert([node, peer])
      cluster.run(steps: 1)
    }
    cluster.run()
    #expect(cluster.elections[node]?.vote.hasQuorum == false)
    cluster.cut = []
    cluster.run()
    #expect(cluster.masters == (node == 1 ? [2, 2, 2] : [1, 1, 1]))
    #expect(cluster.lost[node] == [] && cluster.lost[2] == [node])
  }

  @Test("one broken link changes nothing")
  func brokenLink() {
    var cluster = Sentinels()
    cluster.cut = [[1, 2]]
    cluster.run()
    #expect(cluster.masters == [1, 1, 1] && cluster.lost.values.allSatisfy(\.isEmpty))
  }

  @Test("a master that stops names its successor at once")
  func stop() {
    var cluster = Sentinels()
    cluster.elections[1]?.stop()
    cluster.run(steps: 1)
    #expect(cluster.masters == [2, 2, 2] && cluster.lost[3] == [1])
  }
}

extension ServerTests {
  @Suite("Sentinel")
  struct SentinelTests {
    private func port(ofMasterAt client: TestClient, _ name: String = "mymaster") throws -> String?
    {
      try client.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name).elements.last?.text
    }

    @Test("a sentinel port is a sentinel and nothing else, and announces a node that stops")
    func failover() async throws {
      let cluster = try TestCluster(reactors: [2: 2])
      cluster.shards = 2
      let ports = Dictionary(uniqueKeysWithValues: zip(TestCluster.nodes, try freePorts(3)))
      for (node, port) in ports {
        cluster.adjust[node] = {
          $0.sentinelListen = .loopback(port: port)
          $0.reactors = min($0.reactors, 2)
        }
      }
      do {
        for node in TestCluster.nodes { try cluster.start(node) }
        try await cluster.settle(.seconds(60))
        try await check(cluster, ports.mapValues { try TestClient(port: $0) }, ports)
      } catch {
        Issue.record(error)
      }
      await cluster.stop()
    }

    private func check(
      _ cluster: TestCluster, _ sentinels: [NodeID: TestClient], _ ports: [NodeID: UInt16]
    ) async throws {
      let client = sentinels[2]!
      let replies: KeyValuePairs<String, String> = [
        "INFO": "redis_mode:sentinel\r\n", "INFO sentinel": "master0:name=mymaster,",
        "GET a": "ERR unknown command 'GET'", "CLUSTER NODES": "ERR unknown command",
        "PUBLISH a b": "ERR Only HELLO messages", "SENTINEL MASTER x": "ERR No such master",
        "CLIENT PAUSE 1": "not allowed on the sentinel port", "CLIENT LIST": "cmd=client|list",
      ]
      for (request, part) in replies {
        let reply = try client.ask(all: request.split(separator: " ").map(String.init))
        #expect(reply.text?.contains(part) == true, "\(request): \(reply)")
      }
      #expect(try client.ask("ROLE").elements.first == .bulk("sentinel"))
      #expect(try client.ask("COMMAND", "INFO", "get") == .array([.null]))
      let listed = try eventually {
        try client.ask("SENTINEL", "SENTINELS", "mymaster").elements.map { $0.elements[5].text }
          == ["\(ports[1]!)", "\(ports[3]!)"]
      }
      // Before the master is known, because a stall may change it at any moment.
      var subscribers: [NodeID: (plain: TestClient, sentinel: TestClient)] = [:]
      for node: NodeID in [1, 2] {
        let (plain, events) = (try cluster.client(of: node), try TestClient(port: ports[node]!))
        _ = try port(ofMasterAt: plain, "shop")
        _ = try plain.ask("SUBSCRIBE", "+switch-master")
        _ = try events.ask("PSUBSCRIBE", "*")
        subscribers[node] = (plain, events)
      }
      // The sentinel port and the others do not see each other's connections.
      let address = "laddr=127.0.0.1:\(ports[2]!) "
      let own = try client.ask("CLIENT", "LIST").text?.split(separator: "\n") ?? []
      #expect(own.count == 2 && own.allSatisfy { $0.contains(address) })
      #expect(try cluster.client(of: 1).ask("CLIENT", "LIST").text?.contains(address) == false)
      var named: Set<String?> = []
      let isAgreed = try eventually {
        named = Set(try sentinels.values.map { try port(ofMasterAt: $0) })
        return named.count == 1 && named != [nil]
      }
      try #require(listed && isAgreed)

      let master = try #require(
        TestCluster.nodes.first { named.contains("\(cluster.plainPort(of: $0))") })
      let witness: NodeID = master == 2 ? 1 : 2
      let (plain, events) = subscribers[witness]!
      // Nobody listens: the sentinel port has channels of its own.
      #expect(try cluster.client(of: witness).ask("PUBLISH", "news", "x") == .integer(0))
      let lost = "127.0.0.1 \(cluster.plainPort(of: master)) "
      // A node that stops waits for its subscribers to read its last event.
      subscribers[master] = nil
      await cluster.stop(master)
      // A stall may have caused other switches.
      #expect(try eventually { try plain.read().elements[2].text!.hasPrefix("shop \(lost)") })
      let live = TestCluster.nodes.filter { $0 != master }
      let isReplaced = try eventually {
        let named = Set(try live.map { try port(ofMasterAt: sentinels[$0]!) })
        return live.contains { named == ["\(cluster.plainPort(of: $0))"] }
      }
      #expect(isReplaced)
      #expect(try events.read().elements[2] == .bulk("+switch-master"))
    }

    @Test("a plain port in standalone mode says nothing of a cluster")
    func standalone() async throws {
      let server = try FakeServer { $0.isPlainPortStandalone = true }
      defer { server.stop() }
      let client = try server.client()
      for request in [["CLUSTER", "NODES"], ["CLUSTER", "COUNTKEYSINSLOT", "1"], ["ASKING"]] {
        #expect(
          try client.ask(all: request) == .error("ERR This instance has cluster support disabled"))
      }
      #expect(try client.ask("SENTINEL", "MASTERS").isError("ERR unknown command"))
      #expect(try client.ask("INFO").text?.contains("cluster_name") == false)
      #expect(try client.ask("CYCLADES", "CLUSTER", "SLOTS").elements.count == 16)
      let own = try await StoreClient.connect(
        to: ["127.0.0.1:\(server.ports.plain)"], configuration: .patient, logger: SingleNode.logger)
      #expect(try await own.ask("SET a 1") == "OK")
      await own.close()
      #expect(try server.clusterClient().ask("CLUSTER", "SLOTS").elements.count == 16)
    }
  }
}

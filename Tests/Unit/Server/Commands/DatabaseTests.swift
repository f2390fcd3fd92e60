import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer

extension ServerTests {
  /// What SELECT concerns beyond single commands, which are compared with Redis in CycladesStoreTests.
  @Suite("Numbered databases")
  struct DatabaseTests {
    @Test("each has keys of its own, in transactions, scripts, waits and scans, on every node")
    func separation() async throws {
      let cluster = try TestCluster()
      do {
        try await cluster.start()
        let clients = try TestCluster.nodes.map { try cluster.client(of: $0) }
        for (number, client) in clients.enumerated() {
          #expect(try client.ask("SELECT", "\(number * 7)") == .ok)
          for key in 0..<20 {
            #expect(try client.ask("SET", "k\(key)", "\(number)") == .ok)
          }
        }
        for (number, client) in clients.enumerated() {
          #expect(try client.ask("MGET", "k1", "k2", "none").elements[0] == .bulk("\(number)"))
          #expect(try client.ask("DBSIZE") == .integer(20))
          #expect(try client.ask("KEYS", "k1?").elements.count == 10)
          // If a leader is slow to answer, INFO counts the node's own copy, which may lag.
          let line = "db\(number * 7):keys=20"
          let deadline = ContinuousClock.now + .seconds(60)
          var isTold = false
          while !isTold, ContinuousClock.now < deadline {
            isTold = try client.ask("INFO", "keyspace").text?.contains(line) == true
          }
          #expect(isTold)
          var (cursor, found) = ("0", Set<String>())
          repeat {
            let page = try client.ask("SCAN", cursor, "MATCH", "k*")
            cursor = page.elements[0].text!
            found.formUnion(page.elements[1].elements.compactMap(\.text))
          } while cursor != "0"
          #expect(found == Set((0..<20).map { "k\($0)" }))
        }
        let (first, second) = (clients[1], clients[2])
        try first.send(
          pipeline: [
            ["WATCH", "k3"], ["MULTI"], ["INCR", "k3"], ["SELECT", "14"], ["INCR", "k3"],
            ["GET"], ["EXEC"], ["GET", "k3"], ["SELECT", "7"], ["GET", "k3"],
          ])
        for _ in 0..<6 { _ = try first.read() }
        #expect(try first.read().isError("EXECABORT"), "GET lacks its key")
        #expect(try first.read() == .bulk("1"))
        #expect(try first.read() == .ok)
        #expect(try first.read() == .bulk("1"))
        try first.send(
          pipeline: [["MULTI"], ["INCR", "k3"], ["SELECT", "14"], ["INCR", "k3"], ["EXEC"]])
        for _ in 0..<4 { _ = try first.read() }
        #expect(try first.read() == .array([.integer(2), .ok, .integer(3)]))
        #expect(try first.ask("GET", "k3") == .bulk("3"), "SELECT holds behind EXEC")
        #expect(try first.ask("SELECT", "7") == .ok)
        #expect(try first.ask("GET", "k3") == .bulk("2"))
        if Script.isSupported {
          let text = "redis.call('SET', KEYS[1], KEYS[1]); return redis.call('GET', KEYS[1])"
          #expect(try first.ask("EVAL", text, "1", "name") == .bulk("name"))
          #expect(try second.ask("EXISTS", "name") == .integer(0))
        }
        // Who waits in one is not woken by another, nor given its elements.
        try first.send(["BLPOP", "list", "0"])
        #expect(try second.ask("RPUSH", "list", "other") == .integer(1))
        let third = try cluster.client(of: NodeID(1))
        #expect(try third.ask("SELECT", "7") == .ok)
        #expect(try third.ask("RPUSH", "list", "own") == .integer(1))
        #expect(try first.read() == .array([.bulk("list"), .bulk("own")]))
        #expect(try first.ask("MOVE", "k5", "0") == .integer(0), "there is one")
        #expect(try first.ask("MOVE", "name", "3") == .integer(1))
        #expect(try second.ask("FLUSHDB") == .ok)
        #expect(try second.ask("DBSIZE") == .integer(0))
        #expect(try first.ask("DBSIZE") == .integer(20))
        #expect(try first.ask("RESET") == .simple("RESET"))
        #expect(try first.ask("GET", "k1") == .bulk("0"))
        #expect(try first.ask("SELECT", "16").isError("ERR DB index is out of"))
        let clustered = try TestClient(port: cluster.clusterPort(of: NodeID(1)))
        #expect(try clustered.ask("SELECT", "1").isError("ERR SELECT is not allowed in cluster"))
        #expect(try clustered.ask("MOVE", "a", "1").isError("ERR MOVE is not allowed in cluster"))
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }
  }
}

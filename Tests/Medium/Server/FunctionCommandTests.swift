import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Functions", .enabled(if: Script.isSupported))
  struct FunctionCommandTests {
    private func library(_ name: String, adding step: Int) -> String {
      """
      #!lua name=\(name)
      redis.register_function('\(name)', function(keys) return redis.call('INCRBY', keys[1], \(step)) end)
      redis.register_function{function_name='read_\(name)', flags={'no-writes'},
        callback=function(keys) return redis.call('GET', keys[1]) end}
      """
    }

    @Test("what one node has loaded, every node can call at once, and still after all have stopped")
    func everywhere() async throws {
      try await withCluster(reactors: [NodeID(2): 2], shards: 4) { cluster in
        var clients = try TestCluster.nodes.flatMap { node in
          // Connections of a node may be on different threads of its.
          try (0..<3).map { _ in try cluster.client(of: node) }
        }
        for (number, loader) in clients.enumerated() {
          let name = "f\(number)"
          #expect(try loader.ask("FUNCTION", "LOAD", library(name, adding: 2)) == .bulk(name))
          for (index, client) in clients.enumerated() {
            #expect(try client.ask("FCALL", name, "1", name) == .integer(2 * (index + 1)))
          }
          #expect(
            try loader.ask("FUNCTION", "LOAD", library(name, adding: 1)).isError("ERR Library"))
          #expect(
            try loader.ask("FUNCTION", "LOAD", "REPLACE", library(name, adding: 0)) == .bulk(name))
          #expect(try loader.ask("FCALL", name, "1", name) == .integer(2 * clients.count))
          #expect(
            try loader.ask("FCALL_RO", "read_\(name)", "1", name) == .bulk("\(2 * clients.count)"))
        }
        let (first, last) = (clients[0], clients[clients.count - 1])
        #expect(try last.ask("FCALL", "none", "0") == .error("ERR Function not found"))
        #expect(try last.ask("FCALL_RO", "f1", "1", "f1").isError("ERR Can not execute a script"))
        #expect(try first.ask("FUNCTION", "DELETE", "f0") == .ok)
        #expect(try first.ask("FCALL", "f0", "1", "f0") == .error("ERR Function not found"))
        #expect(try first.ask("MULTI") == .ok)
        #expect(try first.ask("FCALL", "f1", "1", "f1") == .simple("QUEUED"))
        #expect(try first.ask("FUNCTION", "LIST") == .simple("QUEUED"))
        let results = try first.ask("EXEC").elements
        #expect(results.first == .integer(2 * clients.count))
        #expect(results.last?.elements.count == clients.count - 1)

        for node in TestCluster.nodes { await cluster.stop(node) }
        for node in TestCluster.nodes { try cluster.start(node) }
        try await cluster.settle()
        clients = try TestCluster.nodes.map { try cluster.client(of: $0) }
        for client in clients {
          #expect(try client.ask("FCALL", "F1", "1", "f1") == .integer(18))
        }
      }
    }
  }
}

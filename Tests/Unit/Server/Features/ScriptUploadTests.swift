import CycladesStore
import Testing

@Suite("Scripts logged by digest", .enabled(if: Script.isSupported))
struct ScriptUploadTests {
  private static let eval = #"EVAL "return redis.call('INCR', KEYS[1])" 1 n"#

  @Test("a repeated script is stored once")
  func storing() throws {
    let cluster = try VirtualCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: cluster.leader)
    client.ask("SELECT 3")
    for count in 1...6 { #expect(client.ask(Self.eval) == ":\(count)") }
    #expect(client.ask("GET n") == "6")
    let before = cluster.loggedBytes
    let padded = "EVAL \"return 1 --\(String(repeating: "x", count: 50_000))\" 0"
    for _ in 0..<20 { client.send(padded) }
    cluster.run(for: .milliseconds(200))
    #expect(client.take() == [String](repeating: ":1", count: 20).joined(separator: " "))
    #expect(cluster.loggedBytes - before < 20 * 50_000)
  }

  @Test("scripts and functions go on through a failover and a restart")
  func failover() throws {
    let cluster = try VirtualCluster()
    defer { cluster.stop() }
    let leader = cluster.leader
    let client = cluster.client(of: (leader + 1) % 3)
    let function = "function(keys) return redis.call('INCR', keys[1]) end"
    client.send(##"FUNCTION LOAD "#!lua name=l\nredis.register_function('f', \##(function))""##)
    cluster.run(for: .seconds(1))
    #expect(client.take() == "l")
    for round in 0..<7 {
      if round == 4 { cluster.kill(leader) }
      if round == 5 { try cluster.start(leader) }
      client.send(Self.eval, "FCALL f 1 n")
      cluster.run(for: round < 4 ? .milliseconds(100) : .seconds(4))
      #expect(client.take() == ":\(2 * round + 1) :\(2 * round + 2)")
    }
  }
}

import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

/// Of four shards, `b` is in the first, `c` in the second, `d` in the third and `a` in the last.
@Suite("What commands across shards cost the log", .enabled(if: Script.isSupported))
final class ContentionTests {
  private let cluster: VirtualCluster

  private static let takeJob =
    #"EVAL "local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) return redis.call('INCR', 'job' .. id)" 2 a b"#

  init() throws {
    cluster = try VirtualCluster {
      $0.shards = 4
      $0.spareShards = 0
    }
  }

  deinit { cluster.stop() }

  private func entries(of body: () -> Void) -> UInt64 {
    func count() -> UInt64 {
      cluster.run(for: .milliseconds(500))
      return cluster.stores[0]!.status.shards.reduce(0) { $0 + $1.commit }
    }
    let before = count()
    body()
    return count() - before
  }

  private func numbers(_ count: Int) -> String {
    (0..<count).map(String.init).joined(separator: " ")
  }

  @Test(
    "workers on one queue share log entries",
    arguments: [
      "'job' .. id)\" 2 a b", "'job' .. id)\" 0", "'job' .. id)\" 1 worker#", "'job#.' .. id)\" 0",
      "KEYS[3])\" 3 a b job#",
    ])
  func workers(ending: String) {
    func takeJob(_ worker: Int) -> String {
      #"EVAL "local id = redis.call('RPOPLPUSH', 'a', 'b') return redis.call('INCR', "#
        + ending.replacing("#", with: "\(worker)")
    }
    let workers = (0..<60).map { cluster.client(of: $0 % 3) }
    workers[0].call("RPUSH a \(numbers(120))")
    let alone = entries { for job in 100..<160 { #expect(workers[0].call(takeJob(job)) == ":1") } }
    let together = entries {
      for (index, worker) in workers.enumerated() { worker.write([takeJob(index)]) }
      for worker in workers { #expect(worker.awaitReplies() == ":1") }
    }
    #expect(together <= alone / 2)
  }

  @Test(
    "workers that move jobs with plain commands share log entries",
    arguments: ["RPOPLPUSH a b", "BLMOVE a {b}# LEFT RIGHT 0", "BRPOPLPUSH a b 2.5"])
  func movingWorkers(command: String) {
    let workers = (0..<60).map { cluster.client(of: $0 % 3) }
    workers[0].call("RPUSH a \(numbers(120))")
    var jobs: [String] = []
    let alone = entries { for _ in workers { jobs.append(workers[0].call(command)) } }
    let together = entries {
      for (index, worker) in workers.enumerated() {
        worker.write([command.replacing("#", with: "\(index)")])
      }
      jobs += workers.map { $0.awaitReplies() }
    }
    #expect(jobs.compactMap { Int($0) }.sorted() == Array(0..<120))
    #expect(together <= alone / 3)
  }

  @Test("moves of a group fail or find nothing each on its own")
  func mixedMoves() {
    let clients = (0..<7).map { _ in cluster.client(of: 0) }
    clients[0].call("RPUSH a 1 2 3 4; SET c text")
    let commands = ["b 0", "b 0", "c 0", "b -1", "b 0", "d 0", "b 0"]
    for (client, rest) in zip(clients, commands) {
      client.write(["BRPOPLPUSH a \(rest)"])
      cluster.run(for: .microseconds(100))
    }
    cluster.run(for: .milliseconds(500))
    cluster.client(of: 1).call("RPUSH a 5")
    let replies = clients.map { $0.awaitReplies().prefix(4) }
    #expect(replies.sorted() == ["-ERR", "-WRO", "1", "2", "3", "4", "5"])
    #expect(clients[0].call("LLEN a; LLEN b; LLEN d") == ":0 :4 :1")
  }

  @Test("a waiting script that fails or runs long affects no other")
  func mixedGroup() {
    let clients = (0..<8).map { _ in cluster.client(of: 0) }
    let count = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2]) > 0"
    for odd in ["error('no')", "for i = 1, 3e7 do end return 7"] {
      for (index, client) in clients.enumerated() {
        client.write([#"EVAL "\#(index == 4 ? odd : count)" 2 a b"#])
      }
      var replies = clients.map { $0.awaitReplies() }
      #expect(replies.remove(at: 4).hasPrefix(odd.hasSuffix("7") ? ":7" : "-ERR"))
      #expect(replies.allSatisfy { $0 == ":1" })
    }
    #expect(clients[0].call("MGET a b") == "14 14")
  }

  @Test("each call runs once although a part of its group needs a dead node's lock")
  func stalledGroup() {
    let script = #"EVAL "redis.call('INCR', ARGV[1]) return redis.call('INCR', ARGV[2]) > 0" 0 "#
    let clients = (0..<40).map { _ in cluster.client(of: 0) }
    #expect(clients[0].call(script + "a c") == ":1")
    cluster.run(for: .milliseconds(500))
    cluster.client(of: 2).write(["RENAME a b"])
    #expect(cluster.run { cluster.stores[0]!.openTransactionCount > 0 })
    cluster.kill(2)
    for (index, client) in clients.enumerated() {
      client.write([script + (index % 2 == 0 ? "a c" : "d c")])
    }
    for client in clients { #expect(client.awaitReplies() == ":1") }
    #expect(clients[0].call("MGET c d") == "41 20")
  }

  @Test("the waiters of a dead node hold up no others")
  func deadWaiters() {
    let workers = (0..<30).map { cluster.client(of: $0 % 3) }
    workers[0].call("RPUSH a \(numbers(30))")
    for worker in workers { worker.write([Self.takeJob]) }
    cluster.run(for: .milliseconds(20))
    cluster.kill(2)
    for (index, worker) in workers.enumerated() where index % 3 != 2 {
      #expect(worker.awaitReplies() == ":1")
    }
    #expect(cluster.run { cluster.stores.allSatisfy { $0?.openTransactionCount ?? 0 == 0 } })
  }

  @Test(
    "a loop of dependent calls takes few trials",
    arguments: [
      "redis.call('SET', 'c', redis.call('TIME')[2]) and redis.call('SPOP', 'a')",
      "redis.call('SPOP', 'a')", "redis.call('SMEMBERS', 'a')[1]",
    ])
  func loop(next: String) {
    let client = cluster.client(of: 0)
    client.call("SADD a \(numbers(150))")
    let script =
      "while true do local job = \(next) if not job then return redis.call('LLEN', 'b') end redis.call('SREM', 'a', job) redis.call('LPUSH', 'b', job) end"
    let count = entries { #expect(client.call(#"EVAL "\#(script)" 1 a"#) == ":150") }
    #expect(count < 40)
  }

  @Test("a script that finds each key in the last reply takes few trials")
  func chain() {
    let client = cluster.client(of: 0)
    client.call(
      "MSET " + (1...300).map { "k\($0 * $0) k\(($0 + 1) * ($0 + 1))" }.joined(separator: " "))
    let script =
      "local at, n = 'k1', -1 while at do at = redis.pcall('GETDEL', at) n = n + 1 end return n"
    let count = entries { #expect(client.call(#"EVAL "\#(script)" 0"#) == ":300") }
    #expect(count < 75)
    #expect(client.call("DBSIZE") == ":0")
  }

  @Test("a sole node reads ahead without waiting for its ticks")
  func localChain() throws {
    let sole = try VirtualCluster(nodes: 1) { $0.shards = 4 }
    defer { sole.stop() }
    let client = sole.client(of: 0)
    client.call("MSET " + (1...300).map { "k\($0) k\($0 + 1)" }.joined(separator: " "))
    client.write([#"EVAL "local at = 'k1' while at do at = redis.pcall('GETDEL', at) end" 0"#])
    sole.run(for: .milliseconds(500))
    #expect(sole.stores[0]!.openTransactionCount == 0)
    #expect(sole.client(of: 0).call("DBSIZE") == ":0")
  }

  @Test(
    "MSETs of the same keys through all nodes take no more entries than those of different keys")
  func blindWrites() {
    let clients = (0..<3).map(cluster.client)
    func overwrite(_ suffix: (Int) -> String) {
      for round in 0..<20 {
        for (index, client) in clients.enumerated() {
          client.write([
            "MSET "
              + "abcd".map { "{\($0)}\(suffix(index)) \(round).\(index)" }.joined(separator: " ")
          ])
        }
        for client in clients { #expect(client.awaitReplies() == "+OK") }
      }
    }
    let apart = entries { overwrite { "\($0)" } }
    let together = entries { overwrite { _ in "" } }
    // How many steps share an entry varies by chance.
    #expect(together <= apart + apart / 8)
    let values = clients[0].call("MGET {a} {b} {c} {d}").split(separator: " ")
    #expect(values.count == 4 && Set(values).count == 1 && values[0].hasPrefix("19."))
  }

  @Test("scripts that lock in opposite order all succeed")
  func oppositeOrder() {
    let clients = (0..<12).map { cluster.client(of: $0 % 3) }
    let script = "return redis.call('INCR', ARGV[1]) > 0 and redis.call('INCR', ARGV[2]) > 0"
    for (index, client) in clients.enumerated() {
      client.write([#"EVAL "\#(script)" 0 \#(index % 2 == 0 ? "a c" : "c a")"#])
    }
    for client in clients { #expect(client.awaitReplies() == ":1") }
    #expect(clients[0].call("MGET a c") == "12 12")
  }

  @Test(
    "scripts and transactions that only read log nothing",
    arguments: [
      (#"EVAL_RO "return redis.call('SINTERCARD', 2, KEYS[1], KEYS[2])" 2 a b"#, ":1"),
      (#"EVAL_RO "return redis.call('SCARD', redis.pcall('GET', KEYS[1]))" 1 c"#, ":2"),
      (#"EVAL_RO "return redis.pcall('SCARD', 'c').err and redis.call('SCARD', 'b')" 0"#, ":3"),
      ("MULTI; SDIFF a b; GET c; EXEC", "+OK +QUEUED +QUEUED x a"),
      ("SORT_RO d GET * ALPHA", "a"),
    ])
  func readOnly(commands: String, reply: String) {
    let client = cluster.client(of: 0)
    client.call("SADD a x y; SADD b y z w; SET c a; RPUSH d c")
    // The shards then have the script.
    #expect(client.call(commands) == reply)
    let count = entries { #expect(client.call(commands) == reply) }
    #expect(count == 0)
  }

  @Test(
    "a read-only script takes locks for what cannot be validated",
    arguments: ["#redis.call('KEYS', '*')", "#redis.call('TIME')", "redis.call('DBSIZE')"])
  func readOnlyWithLocks(call: String) {
    let client = cluster.client(of: 0)
    client.call("MSET a 1 b 2")
    #expect(client.call(#"EVAL_RO "return redis.call('GET', 'a') * \#(call)" 2 a b"#) == ":2")
  }

  @Test("a read that combines large keys logs nothing")
  func combinedRead() {
    let client = cluster.client(of: 0)
    let members = (0..<50).map { String(repeating: "x", count: 1000) + "\($0)" }.joined(
      separator: " ")
    client.call("SADD a one \(members); SADD b two \(members)")
    let count = entries { #expect(client.call("SINTERCARD 2 a b; SDIFF a b c") == ":50 one") }
    #expect(count == 0)
  }
}

import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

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

  @Test("workers on one queue wait outside the log")
  func workers() {
    let workers = (0..<60).map { cluster.client(of: $0 % 3) }
    workers[0].call("RPUSH a \(numbers(120))")
    let alone = entries { for _ in workers { #expect(workers[0].call(Self.takeJob) == ":1") } }
    let together = entries {
      for worker in workers { worker.write([Self.takeJob]) }
      for worker in workers { #expect(worker.awaitReplies() == ":1") }
    }
    // Each node learns by a failed attempt that the keys are hot, which costs about as much as a job.
    #expect(together <= alone + 3 * alone / UInt64(workers.count))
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
    arguments: ["redis.call('SPOP', 'a')", "redis.call('SMEMBERS', 'a')[1]"])
  func loop(next: String) {
    let client = cluster.client(of: 0)
    client.call("SADD a \(numbers(150))")
    let script =
      "while true do local job = \(next) if not job then return redis.call('LLEN', 'b') end redis.call('SREM', 'a', job) redis.call('LPUSH', 'b', job) end"
    let count = entries { #expect(client.call(#"EVAL "\#(script)" 1 a"#) == ":150") }
    #expect(count < 40)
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

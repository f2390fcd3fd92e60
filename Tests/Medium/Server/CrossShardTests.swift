import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension CrossShardTests {
  @Test(
    "four shards answer as one does, also if all values count as large", arguments: [false, true])
  func asOneShard(isLarge: Bool) throws {
    var knobs = Knobs()
    if isLarge {
      (knobs.inlineValueBytesMax, knobs.transferPieceBytes, knobs.entryBytesMax) = (0, 8, 400)
    }
    try Knobs.$current.withValue(knobs, operation: compareWithOneShard)
  }

  private func compareWithOneShard() throws {
    let (one, four) = (try VirtualCluster(), try makeCluster())
    defer { for cluster in [one, four] { cluster.stop() } }
    let clients = [one.client(of: 0), four.client(of: 0)]
    let script = #""redis.call('SET', KEYS[2], redis.call('GETDEL', KEYS[1]))""#
    for commands in [
      "MSET a 1 b 2; MSETNX c 3 a 4; MSETNX c 3 d 4; MGET d c b a; EXISTS a b a; DEL a b e",
      "SET a 1 EXAT 4000000000; RENAME a b; COPY b c; RENAMENX b c; EXPIRETIME c; MGET a b c",
      "RPUSH a 1 2 3; LMOVE a b LEFT RIGHT; RPOPLPUSH a b; LMPOP 3 c b a RIGHT COUNT 5; LRANGE a 0 -1",
      "RPUSH a 1; SET b x; LMOVE a b LEFT LEFT; LLEN a; BLPOP c a 1",
      "SADD a 1 2 3; SADD b 2 3 4; SMOVE a c 1; SINTERSTORE d a b; SORT d; SDIFF b a; SMEMBERS c",
      "ZADD a 1 x 2 y; ZADD b 3 y; ZUNIONSTORE c 2 a b; ZRANGESTORE d c 1 1; ZMPOP 2 d c MAX",
      "MSET a 1 b 2; BITOP OR c a b; GET c; LCS a b",
      "PFADD a x y; PFADD b y z; PFCOUNT a b; PFMERGE c a b; PFCOUNT c",
      "RPUSH a b c; MSET b 2 c 1; SORT a BY * GET * STORE d; LRANGE d 0 -1",
      #"RPUSH a b c; MSET b 2 c 1; EVAL "return redis.call('SORT', KEYS[1], 'BY', '*')" 1 a"#,
      "XADD a 1 f v; XADD b 2 f v; XREAD STREAMS a c b 0 0 0",
      "XADD a 1 f v; XADD b 2 f v; XGROUP CREATE a g 0; MULTI; XREADGROUP GROUP g c STREAMS a b > >; XPENDING a g; EXEC",
      #"SET a b; SET b c; EVAL "return redis.call('INCR', redis.call('GET', redis.call('GET', 'a')))" 0"#,
      #"MSET a 1 b 2 c 3; EVAL "return redis.call('DEL', unpack(redis.call('KEYS', '[ab]')))" 0"#,
      #"MSET a 1 b 2 c 3; EVAL_RO "return #redis.call('SCAN', 0, 'COUNT', 9)[2]" 0"#,
      #"SET b 1; EVAL "redis.call('MOVE', 'b', 1) redis.call('SELECT', 1) return redis.call('GET', 'b')" 1 a"#,
      #"SET b 1; EVAL "redis.call('FLUSHALL') redis.call('SET', 'c', 1) return redis.call('RANDOMKEY')" 0"#,
      #"EVAL "redis.call('SET', 'b', 1) return redis.call('TIME')[2] ~= redis.call('TIME')[2]" 1 a"#,
      #"EVAL "redis.call('SET', 'b', 1) redis.call('LPOP', 'b')" 1 a; GET b"#,
      "MSET a 1 b 2 c 3; SCAN 0 MATCH a COUNT 100; MULTI; SCAN 0 MATCH c; EXEC",
      "SET a \(String(repeating: "x", count: 2000)); APPEND a y; STRLEN a",
      "SET a 1; EVAL \(script) 2 a b; MGET a b",
      "MSET a 1 b x; MULTI; INCR a; INCR b; DBSIZE; FLUSHDB; SET c 1; RENAME c d; KEYS *; EXEC",
      "WATCH a b; SET b 1; MULTI; SET c 1; EXEC; WATCH a b; MULTI; INCR c; INCR d; EXEC",
    ] {
      let replies = clients.map { $0.call(commands + "; DBSIZE; FLUSHALL") }
      #expect(replies[0] == replies[1] && replies[0].hasSuffix("+OK"), "\(commands)")
    }
    expectNoLocks(four)
  }
}

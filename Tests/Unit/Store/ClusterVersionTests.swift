import CycladesStateMachine
import Glibc
import Testing

@testable import CycladesStore

@Suite("Cluster versions in shards and in the map")
struct ClusterVersionTests {
  private let context = ApplyContext(group: 0, slot: 1, time: 0)

  private func upgrade(_ shard: StoreShard, to version: ClusterVersion) {
    var reply = Reply()
    shard.apply(PackedCommand.upgrade(to: version).rawSpan, context, reply: &reply)
    #expect(reply.bytes == Array("+OK\r\n".utf8))
  }

  /// The value of a Lua expression, to the last bit.
  private func value(of expression: String, _ harness: Harness) -> Double? {
    let reply = harness("EVAL", "return string.format('%.17g', \(expression))", "0")
    return Double(reply.split(separator: "\r\n")[1])
  }

  @Test(
    "a shard begins at 1, never goes back, and a snapshot keeps its version",
    arguments: [false, true])
  func shard(isSpare: Bool) throws {
    let shard = StoreShard(seed: 7, isSpare: isSpare)
    #expect(shard.clusterVersion == .v1)
    upgrade(shard, to: .v2)
    upgrade(shard, to: .v1)
    let restored = StoreShard(seed: 7)
    var (source, part) = (shard.snapshot(), Reply())
    while source.next(into: &part, byteCountTarget: 1024) {}
    try restored.restore(part: part.bytes)
    #expect(restored.clusterVersion == .v2)
  }

  @Test("a copy for a backup has the same bytes at every version, so older releases read it")
  func copies() throws {
    let copies = try [ClusterVersion.v1, .v2].map { version in
      let harness = Harness(clusterVersion: version)
      _ = harness("SET", "key", "value")
      var part = Reply()
      let copy = try #require(harness.shard.copy())
      while copy.next(into: &part, byteCountTarget: 1024) {}
      return part.bytes
    }
    #expect(copies[0] == copies[1])
  }

  @Test("errors keep the bytes of the first release below version 2")
  func errorTexts() {
    let (old, new) = (Harness(clusterVersion: .v1), Harness(clusterVersion: .v2))
    let key = String(repeating: "k", count: StoreLimits.keyBytesMax + 1)
    #expect(old("SET", key, "v") == "-ERR a key may have 512 KiB, and this one has more\r\n")
    #expect(new("SET", key, "v") == "-ERR the key is longer than the limit of 512 KiB\r\n")
    guard Script.isSupported else { return }
    let loop = "while true do end"
    #expect(old("EVAL", loop, "0").hasPrefix("-ERR the script takes more steps than a script may"))
    #expect(new("EVAL", loop, "0").hasPrefix("-ERR the script exceeded its step limit"))
  }

  @Test("the map's version only rises, and a snapshot keeps it")
  func map() throws {
    var map = ClusterMap(founders: [1, 2, 3], shardCount: 1)
    var reply = Reply()
    for change in ["version 2", "version 1"] {
      map.apply(Array(change.utf8).rawSpan, context, reply: &reply)
    }
    var (source, part) = (map.snapshot(), Reply())
    while source.next(into: &part, byteCountTarget: 1024) {}
    var restored = ClusterMap(founders: [1, 2, 3], shardCount: 1)
    try restored.restore(part.bytes.rawSpan)
    #expect(restored == map && restored.version == .v2)
  }

  @Test("at version 1 scripts compute with the C library, as old log entries did")
  func nativeMath() {
    let (old, new) = (Harness(clusterVersion: .v1), Harness())
    var differences = 0
    for x in stride(from: 0.01, to: 3, by: 0.037) {
      for (expression, native) in [
        ("math.sinh(\(x))", sinh(x)), ("math.log10(\(x))", log10(x)), ("\(x) ^ 1.7", pow(x, 1.7)),
        ("math.atan2(\(x), 3)", atan2(x, 3)),
      ] {
        #expect(value(of: expression, old) == native)
        if value(of: expression, new) != native { differences += 1 }
      }
    }
    #expect(differences > 0)
  }

  // The expected values are mpmath's at 300 bits, rounded to nearest.
  @Test(
    "from version 2 on they are correctly rounded",
    arguments: [
      ("math.exp(0.793897)", 2.211999814943892),
      ("math.log(0.620885)", -0.47660939938273705),
      ("math.log10(0.969187)", -0.013592419819435623),
      ("math.sin(0.131005)", 0.13063059668826968),
      ("math.cos(0.450762)", 0.9001153972281682),
      ("math.tan(0.208395)", 0.2114651020793953),
      ("math.asin(0.102484)", 0.10266425096705346),
      ("math.acos(0.942668)", 0.3402597813223773),
      ("math.atan(0.113352)", 0.11287023424265685),
      ("math.sinh(0.332316)", 0.33846635566395694),
      ("math.cosh(0.858604)", 1.3918086260490237),
      ("math.tanh(0.748078)", 0.6340009144028332),
      ("2.48469 ^ 1.7", 4.698538183586933),
      ("tonumber('2.48469') ^ 1.7", 4.698538183586933),
      ("math.pow(2.48469, 1.7)", 4.698538183586933),
      ("math.atan2(1, -3)", 2.819842099193151),
      ("3 ^ 34", 1.6677181699666568e+16),
      ("10 ^ -2", 0.01),
      ("10 ^ 15", 1000000000000000.0),
      ("(-3) ^ 3", -27.0),
      ("2 ^ -1074", .leastNonzeroMagnitude),
      ("math.log10(1000)", 3.0),
      ("math.sin(1e22)", -0.8522008497671888),
      ("math.exp(1000)", .infinity), ("math.log(0)", -.infinity),
    ] as [(String, Double)])
  func portableMath(expression: String, expected: Double) {
    #expect(value(of: expression, Harness()) == expected)
  }
}

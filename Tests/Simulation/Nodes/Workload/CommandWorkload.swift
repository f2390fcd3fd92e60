import CycladesClient
import CycladesPaxos
import CycladesStore
import CycladesTesting

/// Commands on every data type from the templates of the fuzzer: alone, pipelined, in transactions and
/// in scripts. Their keys lie in all shards, and some are large enough for several leaves and pieces.
///
/// No model predicts the replies. The audits compare those of the replicas, and the end of the run
/// their snapshots.
final class CommandWorkload: Workload {
  private(set) var failure: String?
  private(set) var doneCount = 0
  var isEnded = false

  private var random: SplitMix
  private var commands: RandomCommands
  /// Milliseconds since 1970.
  private let time: () -> Int64

  /// The other clients check the keys of database 0.
  private static let database = "1"
  private static let script = "return {redis.pcall(unpack(ARGV)), redis.call('TYPE', KEYS[1])}"

  init(seed: UInt64, time: @escaping () -> Int64) {
    (random, self.time) = (SplitMix(seed: seed), time)
    commands = RandomCommands(seed: ~seed, isCurrent: true) {
      $0.name != "flushall"
    } admits: { words in
      let name = String(decoding: words[0], as: UTF8.self).lowercased()
      return !["swapdb", "move", "copy"].contains(name) || !words.contains(Array("0".utf8))
    }
  }

  func fail(_ message: String) { failure = failure ?? message }

  func opened(_ client: PipelineClient) {
    client.send([["SELECT", Self.database]]) { _ in }
  }

  func next(for client: PipelineClient) {
    if isEnded { return }
    let requests: [[[UInt8]]] =
      switch random.index(below: 16) {
      case 0, 1: [collection()]
      case 2: [shortLifetime()]
      case 3...5: [acrossShards()]
      case 6: [Self.words("BLPOP \(key("list:")):empty \(key("list:")):empty 0.2")]
      case 7...9: [Self.words("MULTI")] + several() + [Self.words("EXEC")]
      case 10...12 where Script.isSupported: several().map(inScript)
      default: several()
      }
    client.send(bytes: requests) { [self] replies in
      guard let last = replies?.last else { return }
      if case .error = last { return }
      doneCount += 1
    }
  }

  private static func words(_ line: String) -> [[UInt8]] {
    line.split(separator: " ").map { Array($0.utf8) }
  }

  private func key(_ pool: String) -> String { "\(pool)\(random.index(below: 7))" }

  private func several() -> [[[UInt8]]] {
    (0...random.index(below: 3)).map { _ in
      random.chance(200) ? acrossShards() : commands.next(time: time())
    }
  }

  /// Adds many elements at once, since the fuzzer's commands keep collections small.
  private func collection() -> [[UInt8]] {
    let (first, count) = (random.index(below: 200), 1 + random.index(below: 120))
    func items(_ item: (Int) -> String) -> String {
      (first..<first + count).map(item).joined(separator: " ")
    }
    let line =
      switch random.index(below: 5) {
      case 0: "HSET \(key("hash:")) " + items { "m\($0) \($0)" }
      case 1: "RPUSH \(key("list:")) " + items { "\($0 % 12)" }
      case 2: "SADD \(key("set:")) " + items { "m\($0)" }
      case 3: "ZADD \(key("zset:")) " + items { "\($0 % 9) m\($0)" }
      default: "XADD \(key("stream:")) * " + items { "m\($0) \($0)" }
      }
    return Self.words(line)
  }

  /// The fuzzer's own TTLs outlast a run.
  private func shortLifetime() -> [[UInt8]] {
    let lifetime = 1 + random.index(below: 1 << random.index(below: 12))
    return Self.words(
      random.chance(500)
        ? "PEXPIRE \(key(somePool())) \(lifetime)"
        : "HPEXPIRE \(key("hash:")) \(lifetime) FIELDS 2 m\(random.index(below: 200)) m100")
  }

  private func somePool() -> String {
    RandomCommands.pools[random.index(below: RandomCommands.pools.count)]
  }

  /// A command that transfers whole values if its keys are in different shards.
  private func acrossShards() -> [[UInt8]] {
    let pool = somePool()
    let line =
      switch random.index(below: 5) {
      case 0: "RENAME \(key(pool)) \(key(pool))"
      case 1: "SINTER \(key("set:")) \(key("set:"))"
      case 2: "ZUNIONSTORE \(key("zset:")) 2 \(key("zset:")) \(key("set:"))"
      default: "COPY \(key(pool)) \(key(pool)) REPLACE"
      }
    return Self.words(line)
  }

  /// Wraps a command in a script that declares its keys, or now and then only others.
  private func inScript(_ command: [[UInt8]]) -> [[UInt8]] {
    let named = command.dropFirst().filter { $0.contains(UInt8(ascii: ":")) }
    let keys =
      [Array(key(somePool()).utf8)] + (random.chance(900) ? named : [Array(key(somePool()).utf8)])
    return ["EVAL", Self.script, "\(keys.count)"].map { Array($0.utf8) } + keys + command
  }
}

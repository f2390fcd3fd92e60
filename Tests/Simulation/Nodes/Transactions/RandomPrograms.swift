internal import CycladesPaxos
internal import CycladesReplication
internal import CycladesStore
import CycladesTesting

/// Commands, transactions and scripts with computed keys, whose replies depend only on the data.
struct RandomPrograms {
  private var random: SplitMix
  private let parser = RequestParser()

  static let keys = "slezh".flatMap { type in (0..<keysPerType).map { "\(type)\($0)" } }
  private static let keysPerType = 4

  /// `@` and a letter is a key of that type, `#` a number, and `~` a string.
  private static let commands = [
    "APPEND @s ~", "GET @s", "MGET @s @s @s", "MSET @s ~ @s ~", "MSETNX @s ~ @s ~",
    "BITOP XOR @s @s @s", "RENAME @s @s", "COPY @s @s REPLACE",
    "SETRANGE @s 400 ~", "SETBIT @s # 1", "EXPIREAT @s 9999999999",
    "RPUSH @l ~ ~ # #", "LPOP @l", "LMOVE @l @l LEFT RIGHT", "RPOPLPUSH @l @l",
    "LMPOP 2 @l @l RIGHT COUNT 2", "RENAME @l @l", "LRANGE @l 0 -1",
    "SADD @e # # ~", "SMOVE @e @e #", "SUNIONSTORE @e @e @e", "SINTERCARD 2 @e @e",
    "SDIFFSTORE @e @e @e",
    "ZADD @z # ~ # #", "ZPOPMIN @z", "ZUNIONSTORE @z 2 @z @e", "ZRANGESTORE @z @z 0 #",
    "RENAMENX @z @z", "COPY @z @z",
    "HSET @h # ~ # #", "HGETALL @h", "HEXPIREAT @h 9999999999 FIELDS 1 #", "RENAME @h @h",
    "SORT @l BY s* ALPHA GET h*->1 LIMIT 0 3 STORE @l", "DEL @s @l @z", "EXISTS @e @h",
    "EXPIREAT @l 9999999999", "RPOPLPUSH @l @s", "MOVE @s 1", "DBSIZE",
  ]

  private static let scripts = [
    // Each key depends on the last reply.
    "local n = ARGV[1] for i = 1, 4 do n = redis.call('APPEND', 's' .. n % 4, i) end return n",
    "local n = 0 while n < 9 do local job = redis.call('LPOP', 'l' .. ARGV[1] % 4) if not job then break end n = n + 1 redis.call('ZADD', 'z' .. #job % 4, n, job) end return n",
    "local found = redis.call('KEYS', 's*') table.sort(found) for _, key in ipairs(found) do redis.call('APPEND', key, #found) end return found",
    "local at, n = '0', 0 repeat local page = redis.call('SCAN', at, 'MATCH', '?' .. ARGV[1], 'COUNT', 2) at = page[1] for _, key in ipairs(page[2]) do n = n + redis.call('DEL', key) end until at == '0' return n",
    "redis.call('SELECT', 1) local value = redis.call('GETDEL', 's' .. ARGV[1] % 4) redis.call('SELECT', 0) return redis.call('RPUSH', 'l1', value or '')",
    "redis.call('APPEND', 's0', ARGV[1]) redis.call('APPEND', 's1', ARGV[1]) return redis.call('INCR', 'l0')",
  ]
  private static let runsCommands =
    "local replies = {} for i, line in ipairs(ARGV) do local words = {} for word in line:gmatch('%S+') do words[#words + 1] = word end replies[i] = redis.pcall(unpack(words)) end return replies"

  private static let takesJob =
    "local id = redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2]) return redis.call('HINCRBY', 'job' .. id, 'attempts', id)"
  private static let locksInTurn =
    "local n = redis.call('INCR', ARGV[1]) return n == redis.call('INCRBY', 'copy' .. n, n) and n > 0 and redis.call('INCR', ARGV[2])"

  private static let tellsTime =
    "local time = redis.call('TIME') redis.call('INCR', KEYS[1]) redis.call('INCR', 'bucket') return time[1] * 1000000 + time[2]"
  private static let movesDueJobs =
    "for i = 1, ARGV[1] do redis.call('ZADD', 'due', i, i * i) end while true do local job = redis.call('ZRANGE', 'due', 0, 0)[1] if not job then return 0 end redis.call('ZREM', 'due', job) redis.call('LPUSH', 'queue' .. job % 4, job) end"

  private static let followsChain =
    "local at, n = 1, 0 while at do at = redis.call('GETDEL', 'link' .. at) n = n + 1 end return n"

  /// Its second read depends on the first, and its third needs both keys at once.
  private static let readsPair =
    "local a, b = KEYS[1] or ARGV[1], ARGV[#ARGV] local one = redis.call('ZRANGE', a, 0, -1, 'WITHSCORES') return {one, redis.call('ZRANGE', b, 0, #one + 9, 'WITHSCORES'), redis.call('ZINTERCARD', 2, a, b)}"
  private static let storesArgument =
    "for i = 1, ARGV[1] do redis.call('APPEND', KEYS[1], redis.call('STRLEN', KEYS[1]) % 10) end return redis.call('GETSET', ARGV[2], ARGV[3])"

  init(seed: UInt64) { random = SplitMix(seed: seed) }

  private mutating func command() -> [String] {
    Self.commands[random.index(below: Self.commands.count)].split(separator: " ").map { word in
      switch word.first {
      case "@": "\(word.dropFirst())\(random.index(below: Self.keysPerType))"
      case "#": "\(random.index(below: 6))"
      case "~":
        String(repeating: "\(random.index(below: 1000))x", count: 1 + random.index(below: 12))
      default: String(word)
      }
    }
  }

  /// A program for an old log. At version 5 it has no script, and no hash: a commit after the switch
  /// would order its fields otherwise than the single shard, which runs it before.
  mutating func next(for version: ClusterVersion) -> (packed: [[UInt8]], words: [[String]]) {
    while true {
      let program = next()
      let isPlain = program.words.joined().allSatisfy { $0 != "EVAL" && !$0.hasPrefix("h") }
      if isPlain || version.has(.interactiveTransactions) { return program }
    }
  }

  private mutating func commandOrScript() -> [String] {
    guard Script.isSupported, random.chance(400) else { return command() }
    let keys = (0..<random.index(below: 3)).map { _ in
      Self.keys[random.index(below: Self.keys.count)]
    }
    if random.chance(500) {
      return ["EVAL", Self.scripts[random.index(below: Self.scripts.count)], "\(keys.count)"] + keys
        + ["\(random.index(below: 6))"]
    }
    return ["EVAL", Self.runsCommands, "\(keys.count)"] + keys
      + (0...random.index(below: 4)).map { _ in command().joined(separator: " ") }
  }

  /// A packed program, and its words for a report.
  mutating func next() -> (packed: [[UInt8]], words: [[String]]) {
    let commands = (0...random.index(below: 3)).map { _ in commandOrScript() }
    return ([pack(commands)], commands)
  }

  /// Commands that can share a transaction, and scripts that now and then use an undeclared key.
  mutating func nextPipeline() -> (packed: [[UInt8]], words: [[String]]) {
    var commands: [[String]] = []
    for _ in 0..<4 + random.index(below: 8) {
      let words = command()
      guard Command.named(Array(words[0].utf8).rawSpan)?.isPipelinable == true else { continue }
      let isScript = Script.isSupported && random.chance(300)
      commands.append(
        isScript
          ? [
            "EVAL", Self.runsCommands, "1", words[1], words.joined(separator: " "),
            "TYPE \(words[1])",
          ] : words)
    }
    commands.append([
      "SET", "s\(random.index(below: Self.keysPerType))", "\(random.index(below: 1000))",
    ])
    return (commands.map { pack([$0], isWrapped: $0[0] == "EVAL") }, commands)
  }

  /// A pipeline that also has MULTI blocks, and scripts that declare several keys.
  ///
  /// - Parameter admits: whether a packed item may be in a pipeline.
  mutating func nextCompoundPipeline(_ admits: ([UInt8]) -> Bool) -> (
    packed: [[UInt8]], words: [[String]]
  ) {
    var (items, words) = nextPipeline()
    for _ in 0...random.index(below: 4) {
      let commands = (0...random.index(below: 3)).map { _ in commandOrDeclaringScript() }
      let packed = pack(commands)
      guard admits(packed), commands.count > 1 || commands[0][0] == "EVAL" else { continue }
      items.append(packed)
      words += commands.count > 1 ? [["MULTI"]] + commands + [["EXEC"]] : commands
    }
    let rest = nextPipeline()
    return (items + rest.packed, words + rest.words)
  }

  private mutating func commandOrDeclaringScript() -> [String] {
    guard Script.isSupported, random.chance(400) else { return command() }
    let calls = (0...random.index(below: 2)).map { _ in command() }
    let keys = Set(calls.joined()).intersection(Self.keys).sorted()
    return ["EVAL", Self.runsCommands, "\(keys.count)"] + keys
      + calls.map { $0.joined(separator: " ") }
  }

  /// A program that conflicts with most others of its kind.
  mutating func nextOnHotKeys() -> (packed: [[UInt8]], words: [[String]]) {
    let keys = random.chance(500) ? ["a", "b"] : ["b", "a"]
    let commands =
      switch Script.isSupported ? random.index(below: 4) : 0 {
      case 0: keys.map { ["INCR", $0] }
      case 1: [["EVAL", Self.locksInTurn, "0"] + keys]
      default: [["EVAL", Self.takesJob, "2"] + keys]
      }
    return ([pack(commands)], commands)
  }

  /// A script that replies with its time, and writes a key that all of its kind share.
  mutating func nextWithTime() -> (packed: [[UInt8]], words: [[String]]) {
    let user = "user\(random.index(below: 8))"
    let keys = [["bucket"], [user], [user, "bucket"]][random.index(below: 3)]
    let commands = [["EVAL", Self.tellsTime, "\(keys.count)"] + keys]
    return ([pack(commands)], commands)
  }

  /// A short or a long script with a large argument, which may leave the shard of its key at the end.
  mutating func nextWithLargeArgument() -> (packed: [[UInt8]], words: [[String]]) {
    let key = "s\(random.index(below: Self.keysPerType))"
    let target = random.chance(500) ? key : "s\(random.index(below: Self.keysPerType))"
    let source = Self.storesArgument + " --\(random.index(below: 3))"
    let value = String(repeating: "\(random.index(below: 10))", count: 2100)
    let commands = [
      ["EVAL", source, "1", key, "\([0, 1, 150][random.index(below: 3)])", target, value]
    ]
    return ([pack(commands)], commands)
  }

  /// A script with a loop of calls, each of which depends on the last.
  func loop(count: Int) -> (packed: [[UInt8]], words: [[String]]) {
    let commands = [["EVAL", Self.movesDueJobs, "1", "due", "\(count)"]]
    return ([pack(commands)], commands)
  }

  /// A linked list of keys, or the script that follows it.
  func chain(count: Int, isBuilt: Bool) -> (packed: [[UInt8]], words: [[String]]) {
    let links = (1...count).flatMap { ["link\($0 * $0)", "\(($0 + 1) * ($0 + 1))"] }
    let commands = [isBuilt ? ["EVAL", Self.followsChain, "0"] : ["MSET"] + links]
    return ([pack(commands)], commands)
  }

  /// A read of two sorted sets, or a transaction that changes both.
  mutating func nextOnPair(isRead: Bool) -> (packed: [[UInt8]], words: [[String]]) {
    let keys = random.chance(500) ? ["{a}z", "{b}z"] : ["{b}z", "{a}z"]
    let member = "\(random.index(below: 6))"
    let reads = [
      [["ZUNION", "2"] + keys + ["WITHSCORES"]],
      keys.map { ["ZRANGE", $0, "0", "-1", "WITHSCORES"] },
      [["SORT_RO", keys[0], "GET", "s*"]],
    ]
    let writes = isRead ? [] : keys.map { ["ZINCRBY", $0, "1", member] }
    var commands = writes + reads[random.index(below: reads.count)]
    if isRead, Script.isSupported, member < "3" {
      commands = [["EVAL_RO", Self.readsPair, member == "0" ? "0" : "1"] + keys]
      return ([pack(commands)], commands)
    }
    return ([pack(commands, isWrapped: false)], commands)
  }

  /// A pipeline of plain SETs on few keys.
  mutating func nextBlindWrites(includesFirstShard: Bool) -> (packed: [[UInt8]], words: [[String]])
  {
    let keys =
      (0..<3).map { _ in "s\(random.index(below: Self.keysPerType))" }
      + (includesFirstShard ? ["{06S}"] : [])
    let commands = keys.map { ["SET", $0, "\(random.index(below: 1000))"] }
    return (commands.map { pack([$0], isWrapped: false) }, commands)
  }

  /// A read of all their keys.
  func readOfStrings() -> (packed: [[UInt8]], words: [[String]]) {
    let commands = [["MGET"] + Self.keys.prefix(Self.keysPerType)]
    return ([pack(commands, isWrapped: false)], commands)
  }

  /// A single command with keys is no transaction.
  func pack(_ commands: [[String]], isWrapped: Bool = true) -> [UInt8] {
    var builder = TransactionBuilder()
    for words in commands {
      var request = Reply()
      request.appendArray(words.count)
      for word in words { request.appendBulk(word) }
      let bytes = request.bytes
      _ = parser.parse(bytes.rawSpan)
      let arguments = parser.arguments(of: bytes.rawSpan)
      let command = Command.named(arguments[0])!
      if commands.count == 1, command.hasKeySpec {
        let packed = PackedCommand.pack(command, arguments, .v2)
        return isWrapped ? ScriptContext().wrap(packed) : packed
      }
      builder.append(command, arguments, .v2)
    }
    return ScriptContext().wrap(builder.finish(.v2))
  }
}

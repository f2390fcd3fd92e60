import CycladesStateMachine
import Glibc
import CycladesSimulator
import Testing

@testable import CycladesStore

/// Random commands to a shard and to `Reference.chosen`; the replies must be the same bytes, but for
/// the order of elements that have none, and for elements that are drawn at random, of which number
/// and form must be the same.
///
/// Time is the one thing that cannot be shared: the shard's log time is set from the clock before
/// every batch, and replies of the commands listed in `timed` may differ by the time that a batch
/// takes. Deadlines that would pass during the test are not drawn, other than those in the past. Redis
/// counts a key that ended until somebody asks for it, so before a command that counts keys all keys
/// are asked for.
///
/// `Pair.isKnown` and `KnownDifference` list where the answers differ on purpose.
@Suite("Against redis-server", .enabled(if: RedisServer.isInstalled), .timeLimit(.minutes(20)))
struct DifferentialTests {
  /// The number of commands that `make differential` asks for, or a short run.
  static let commandCount =
    unsafe getenv("CYCLADES_DIFFERENTIAL").flatMap { unsafe Int(String(cString: $0)) } ?? 12_000
  static let firstSeed =
    unsafe getenv("CYCLADES_FIRST_SEED").flatMap { unsafe UInt64(String(cString: $0)) } ?? 1

  private static let sharedCommands = Command.all.filter {
    $0.run != nil && Reference.chosen.has($0)
  }

  /// Commands whose COMMAND INFO is not that of the reference. Against Valkey: DELIFEQ and HGETEX
  /// need more permissions here, and a client may not split MSETEX, as it may not MSETNX; SWAPDB
  /// has the tips of FLUSHDB. Against Redis 7.0: what has changed since. Against both: what has lost
  /// `noscript`.
  private static let otherInfo =
    (Reference.chosen.isValkey
      ? ["delifeq", "hgetex", "msetex", "swapdb"] : ["scan", "sinterstore", "zrank", "zrevrank"])
    + ["blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin"]

  /// The same for COMMAND DOCS: options that only Valkey has or that are grouped otherwise, and what
  /// has changed since Redis 7.0.
  private static let otherSyntax =
    Reference.chosen.isValkey
    ? ["georadius", "georadiusbymember", "geosearch", "geosearchstore", "zscan"]
      + sharedCommands.filter { $0.group == .hash && $0.clusterVersion == .v3 }.map(\.name)
    : ["bitcount", "bitop", "hscan", "lcs", "xclaim", "xsetid", "zrank", "zrevrank"]

  @Test(
    "what is popped at random is gone, and comes in the same form",
    arguments: [RESPVersion.v2, .v3])
  func randomPops(version: RESPVersion) throws {
    let pair = try Pair(version)
    var random = SeededRandom(3)
    for _ in 0..<300 {
      let members = (0..<Int.random(in: 1..<30, using: &random)).map { "m\($0)" }
      let add = ["SADD", "s"] + members
      let pop =
        ["SPOP", "s"]
        + (Bool.random(using: &random)
          ? ["\(Int.random(in: -1...40, using: &random))"] : [])
      let mine = Node(parsing: try pair.answer([add, pop].map(bytes)[0]))
      #expect(mine != nil)
      let ours = Node(parsing: try pair.answer(bytes(pop)))!
      let theirs = Node(parsing: try pair.redis.call([bytes(add), bytes(pop)])[1])!
      #expect(ours.shape == theirs.shape, "\(pop)")
      let left = Node(parsing: try pair.answer(bytes(["SMEMBERS", "s"])))!
      let popped = if case .leaf(UInt8(ascii: "-"), _) = ours { [[UInt8]]() } else { ours.leaves }
      #expect(Set(popped).union(left.leaves).count == members.count)
      #expect(Set(popped).isDisjoint(with: left.leaves))
      for line in ["SPOP s x", "SPOP s -1", "SPOP s 1 2", "SPOP none", "SPOP none 3", "DEL s"] {
        #expect(try pair.run([bytes(line)]).isEmpty)
      }
    }
  }

  @Test("a score of minus zero becomes zero, and a field takes the end that Redis takes")
  func ends() throws {
    let pair = try Pair(.v2)
    for line in [
      "ZADD z -0 a", "ZSCORE z a", "ZADD z 1 b", "ZINCRBY z -1 b", "ZINCRBY z -0 a",
      "ZADD z CH -0 b", "ZRANGE z 0 -1 WITHSCORES", "ZUNIONSTORE u 1 z WEIGHTS -1", "ZSCORE u a",
      "ZRANDMEMBER z 9 WITHSCORES", "ZPOPMIN z 2",
      "BITFIELD b OVERFLOW SAT SET i14 0 -9223372036854775808 GET i14 0",
      "BITFIELD b OVERFLOW SAT SET i14 0 -9223372036854767617 GET i14 0",
      "BITFIELD b OVERFLOW SAT SET i14 0 -9223372036854767616 GET i14 0",
      "BITFIELD b OVERFLOW SAT INCRBY i14 0 -9223372036854775808",
    ] {
      let differences = try pair.run([bytes(line)])
      #expect(differences.isEmpty, "\(differences)")
    }
  }

  @Test("long streams are trimmed node by node", .enabled(if: Reference.chosen.isValkey))
  func approximateTrimming() throws {
    let pair = try Pair(.v2)
    var random = SeededRandom(4)
    func below(_ end: Int) -> Int { Int.random(in: 0..<end, using: &random) }
    for round in 0..<Self.commandCount / 2000 {
      var (batch, time) = ([bytes("DEL s")], 1)
      let size = [3, 40, 150, 3000][round % 4]
      for _ in 0..<600 {
        time += below(3) * below(1 << below(20))
        let (field, number) = (below(9) == 0 ? "g 1 h" : "f", "\(below(1 << below(62)) - 5000)")
        let value = below(3) == 0 ? number : String(repeating: "v", count: 1 + below(size))
        let rule = below(2) == 0 ? "MAXLEN @ \(below(300))" : "MINID @ \(time - below(time))"
        let trim = rule.replacing("@", with: below(5) == 0 ? "=" : "~")
        batch.append(bytes("XADD s \(time)-* \(field) \(value)"))
        if below(9) == 0 { batch.append(bytes("XDEL s \(time)")) }
        if below(60) == 0 { batch.append(bytes("XTRIM s \(trim) \(["", "LIMIT 120"][below(2)])")) }
      }
      let differences = try pair.run(batch + [bytes("XINFO STREAM s")])
      try #require(differences.isEmpty, "\(differences.prefix(1))")
    }
  }

  @Test("COMMAND describes data commands as Redis does", arguments: [RESPVersion.v2, .v3])
  func commandInfo(version: RESPVersion) throws {
    let redis = try Reference.chosen.start()
    _ = try redis.call("HELLO", "\(version.rawValue)")
    let harness = Harness()
    harness.version = version
    // SET, GETEX, EVAL, XADD, BITFIELD, SORT and PFCOUNT have notes in Redis; MSETNX is not one that clients may split here. OBJECT,
    // MEMORY, XGROUP and XINFO are containers of subcommands there; KEYS and RANDOMKEY give the same tips in another order.
    let different = Set(
      [
        "set", "getex", "msetnx", "object", "memory", "keys", "randomkey", "eval", "eval_ro",
        "xadd", "xgroup", "xinfo", "bitfield", "sort", "sort_ro", "pfcount",
      ] + Self.otherInfo)
    for command in Self.sharedCommands where !different.contains(command.name) {
      let words = ["COMMAND", "INFO", command.name].map { Array($0.utf8) }
      #expect(text(harness.run(words)) == text(try redis.call([words])[0]), "\(command.name)")
    }
    for line in [
      "COMMAND GETKEYS MSET a 1 b 2", "COMMAND GETKEYS GET a b", "COMMAND GETKEYS NOSUCH a",
      "COMMAND GETKEYS KEYS a", "COMMAND GETKEYSANDFLAGS RENAME a b", "COMMAND FOO",
      "COMMAND COUNT x", "COMMAND LIST x", "COMMAND LIST FILTERBY MODULE x",
      "COMMAND LIST FILTERBY PATTERN SETR*", "COMMAND LIST FILTERBY x y",
      "COMMAND GETKEYSANDFLAGS", "COMMAND INFO nosuch", "COMMAND DOCS nosuch",
      "COMMAND GETKEYS EVAL x 0", "COMMAND GETKEYSANDFLAGS EVAL x 0",
      "COMMAND LIST FILTERBY PATTERN SCRIPT|K*", "COMMAND LIST FILTERBY PATTERN cl*t|list",
    ] {
      let words = line.split(separator: " ").map { Array($0.utf8) }
      #expect(text(harness.run(words)) == text(try redis.call([words])[0]), "\(line)")
    }
  }

  @Test("COMMAND DOCS gives the arguments of data commands as Redis does")
  func commandArguments() throws {
    let redis = try Reference.chosen.start()
    _ = try redis.call("HELLO", "3")
    let harness = Harness()
    harness.version = .v3
    // Some are containers of subcommands in Redis; SET IFEQ is Valkey's; PFMERGE needs no source, GEOHASH and
    // GEOPOS no member. Of SORT and BITFIELD_RO Redis says also that the word before an argument is repeated
    // with it.
    let different = Set(
      [
        "object", "memory", "xgroup", "xinfo", "set", "pfmerge", "sort", "sort_ro",
        "bitfield_ro", "geohash", "geopos",
      ] + Self.otherSyntax)
    for command in Self.sharedCommands where !different.contains(command.name) {
      let words = ["COMMAND", "DOCS", command.name].map { Array($0.utf8) }
      let (ours, theirs) = (harness.run(words), try redis.call([words])[0])
      let usages = try [ours, theirs].map { reply in
        try #require(Node(parsing: reply)?[command.name])["arguments"]?.usage
      }
      #expect(usages[0] == usages[1], "\(command.name)")
    }
  }

  @Test("broken requests get Redis' error")
  func violations() throws {
    let parser = RequestParser()
    for bytes in [
      "*x\r\n", "*2147483648\r\n", "*1\r\n!3\r\n", "*1\r\n$-1\r\n", "*1\r\n$536870913\r\n",
      "*1\r\n$x\r\n", "*1\r\n$+1\r\n", "*+1\r\n", "GET \"key\r\n", "GET 'a'b\r\n",
      "*" + String(repeating: "1", count: 70_000),
      "*1\r\n$" + String(repeating: "1", count: 70_000),
      String(repeating: "a", count: 70_000),
    ].map({ Array($0.utf8) }) {
      let redis = try RedisServer()
      guard case .violation(let violation) = parser.parse(bytes.rawSpan) else {
        Issue.record("accepted: \(text(Array(bytes.prefix(30))))")
        continue
      }
      #expect(text(try redis.answer(bytes)) == "-ERR \(violation)\\r\\n")
    }
  }
}

/// A shard and a Redis that are given the same commands.
final class Pair {
  private static let timed: Set<String> = [
    "ttl", "pttl", "expiretime", "pexpiretime", "httl", "hpttl", "hexpiretime", "hpexpiretime",
  ]
  /// Commands whose elements come in no order, alone or in pairs.
  private static let unordered: [String: Int] = [
    "smembers": 1, "sinter": 1, "sunion": 1, "sdiff": 1, "hkeys": 1, "hvals": 1, "keys": 1,
    "hgetall": 2, "hscan": 2, "sscan": 1, "zscan": 2, "sort_ro": 1,
  ]
  private static let drawn: Set<String> = [
    "srandmember", "hrandfield", "zrandmember", "randomkey",
  ]

  let redis: RedisServer
  let harness = Reference.chosen.harness()
  /// If there is one, its replies are compared instead of the harness's.
  private let server: ShardedServer?

  struct Difference: CustomStringConvertible {
    let words: [[UInt8]]
    let ours: [UInt8]
    let theirs: [UInt8]

    var description: String {
      """
      \(words.map { text($0) }.joined(separator: " "))
      ours   \(text(ours).prefix(600))
      theirs \(text(theirs).prefix(600))
      """
    }
  }

  init(_ version: RESPVersion, database: Int = 0) throws {
    redis = try Reference.chosen.start()
    server = try ShardedServer.program.map(ShardedServer.init)
    _ = try server?.call([bytes("HELLO \(version.rawValue)"), bytes("SELECT \(database)")])
    _ = try redis.call("HELLO", "\(version.rawValue)")
    harness.version = version
    // As on a server: a script is charged for a large offset before its command refuses that.
    harness.shard.shard.scripts.limits.steps = ScriptLimits().steps
    if database == 0 { return }
    _ = try redis.call("SELECT", "\(database)")
    harness.database = database
  }

  private func name(_ words: [[UInt8]]) -> String {
    String(decoding: words[0], as: UTF8.self).lowercased()
  }

  /// Runs a command in Cyclades alone.
  func answer(_ words: [[UInt8]]) throws -> [UInt8] {
    try server?.call([words])[0] ?? harness.run(words)
  }

  /// Runs commands in both, and returns those that were answered differently.
  func run(_ batch: [[[UInt8]]]) throws -> [Difference] {
    var (sent, answers): ([[[UInt8]]], [[UInt8]]) = ([], [])
    for words in batch where isSpecified(words) {
      sent.append(words)
      answers.append(harness.run(words))
    }
    if let server { answers = try server.call(sent) }
    return zip(zip(sent, answers), try redis.call(sent)).compactMap { mine, theirs in
      let (words, ours) = mine
      if ours == theirs || isKnown(words) { return nil }
      if Reference.chosen.isValkey, KnownDifference(words, ours, theirs) != nil { return nil }
      let (a, b) = (withoutMinusZero(ours), withoutMinusZero(theirs))
      if a == b || isSame(a, b, words) { return nil }
      return Difference(words: words, ours: ours, theirs: theirs)
    }
  }

  /// The commands whose replies must be the same bytes.
  private func exact(_ commands: [[[UInt8]]]) -> [[[UInt8]]] {
    commands.filter { words in
      guard let command = found(words[0])?.known(at: harness.shard.clusterVersion),
        command.isTransactional,
        command.accepts(argumentCount: words.count)
      else { return false }
      let name = name(words)
      if name == "xread", words.contains([UInt8(ascii: "+")]) { return false }
      return !["object", "memory", "xgroup", "xinfo", "sort"].contains(name)
        && Self.unordered[name] == nil
        && !Self.drawn.contains(name) && !Self.timed.contains(name) && !isKnown(words)
        && isSpecified(words)
    }
  }

  /// Runs commands in both from a script that declares no keys, and computes them from its arguments.
  func script(_ commands: [[[UInt8]]]) throws -> Difference? {
    guard Script.isSupported, Reference.chosen.isValkey else { return nil }
    let source = """
      local replies, at = {}, 1
      while ARGV[at] do
        local words = {}
        for i = 1, ARGV[at] do words[i] = ARGV[at + i]:reverse() end
        local reply = redis.pcall(unpack(words))
        replies[#replies + 1] = type(reply) == 'table' and reply.err and 'error' or reply
        at = at + #words + 1
      end
      return replies
      """
    let calls = exact(commands).filter {
      found($0[0]).map { $0.isForScripts && !$0.isBlocking } == true
    }
    let words =
      bytes(["EVAL", source, "0"])
      + calls.flatMap { bytes("\($0.count)") + $0.map { Array($0.reversed()) } }
    return try run([RandomCommands.sweep, words]).first.map {
      Difference(words: calls.flatMap { $0 }, ours: $0.ours, theirs: $0.theirs)
    }
  }

  /// Runs commands as one transaction in both.
  func transaction(_ commands: [[[UInt8]]]) throws -> Difference? {
    let commands = exact(commands)
    // Redis counts keys that ended until somebody asks for them.
    let replies = try redis.call(
      [RandomCommands.sweep, bytes("MULTI")] + commands + [bytes("EXEC")])
    var ours = harness.transaction(commands)
    if let server { ours = try server.call([bytes("MULTI")] + commands + [bytes("EXEC")]).last! }
    guard withoutMinusZero(ours) != withoutMinusZero(replies.last!) else { return nil }
    return Difference(words: commands.flatMap { $0 }, ours: ours, theirs: replies.last!)
  }

  /// The elements that a scan finds in both, in order; `@` stands for the cursor.
  func scan(_ line: String) throws -> ([String], [String]) {
    func all(_ answer: ([[UInt8]]) throws -> [UInt8]) rethrows -> [String] {
      let width = line.hasPrefix("H") || line.hasPrefix("Z") ? 2 : 1
      var (cursor, found) = ("0", Set<String>())
      repeat {
        let reply = Node(parsing: try answer(bytes(line.replacing("@", with: cursor))))!
        let leaves = reply.leaves.map { String(decoding: $0, as: UTF8.self) }
        cursor = leaves[0]
        for index in stride(from: 1, to: leaves.count, by: width) {
          found.insert(leaves[index..<index + width].joined(separator: "="))
        }
      } while cursor != "0"
      return found.sorted()
    }
    return (try all(answer), try all { try redis.call([$0])[0] })
  }

  private func isSame(_ ours: [UInt8], _ theirs: [UInt8], _ words: [[UInt8]]) -> Bool {
    let name = name(words)
    if Self.timed.contains(name) { return isClose(ours, theirs, name) }
    // Redis waited before it said so; which null then comes is the server's to choose.
    if found(Array(name.utf8))?.isBlocking == true {
      let nulls = Set(["$-1\r\n", "*-1\r\n", "_\r\n"].map { Array($0.utf8) })
      if nulls.contains(ours), nulls.contains(theirs) { return true }
    }
    // Redis takes what an earlier command left in errno for an element out of range.
    if name.hasPrefix("sort"), text(theirs).hasPrefix("-ERR One or more scores"),
      !Reference.chosen.isValkey
    {
      return true
    }
    guard let a = Node(parsing: ours), let b = Node(parsing: theirs) else { return false }
    // A string that was changed in place is raw in Redis, however short.
    if name == "object", b.text == "raw" { return ["int", "embstr"].contains(a.text) }
    // The result of INCRBYFLOAT is a string in Redis, even if it is an integer.
    if name == "object", b.text == "embstr" { return a.text == "int" }
    // A scan of something large stops somewhere else; another test compares whole scans.
    if name.hasSuffix("scan"), a.leaves.count > 0, b.leaves.count > 0,
      [a, b].contains(where: { $0.leaves[0] != [UInt8(ascii: "0")] }), b.isList, a.isList
    {
      return true
    }
    if let width = Self.unordered[name] {
      let width = words.contains { text($0).uppercased() == "NOVALUES" } ? 1 : width
      return a.sorted(by: width) == b.sorted(by: width)
    }
    return Self.drawn.contains(name) && a.shape == b.shape
  }

  /// Whether Redis says what a command does.
  private func isSpecified(_ words: [[UInt8]]) -> Bool {
    let texts = words.map { String(decoding: $0, as: UTF8.self).lowercased() }
    // Order by name is unspecified among members of different scores, which a key may have that was
    // copied or renamed.
    guard texts[0].hasSuffix("bylex") || texts[0] == "zlexcount" || texts.contains("bylex"),
      words.count > 2
    else { return true }
    for key in words[1...2] {
      let reply = Node(
        parsing: harness.run(
          [Array("ZRANGE".utf8), key, [48], Array("-1".utf8)]
            + [Array("WITHSCORES".utf8)]))
      guard let leaves = reply?.leaves, reply?.isList == true else { continue }
      let flat = stride(from: 1, to: leaves.count, by: 2).map { leaves[$0] }
      if Set(flat).count > 1 { return false }
    }
    return true
  }

  /// A reply in which scores of minus zero are zero, as all are here. In Redis they stay what they are in a
  /// sorted set that is large, or has a long member, when they come.
  private func withoutMinusZero(_ reply: [UInt8]) -> [UInt8] {
    reply.replacing("$2\r\n-0\r\n".utf8, with: "$1\r\n0\r\n".utf8)
      .replacing(",-0\r\n".utf8, with: ",0\r\n".utf8)
  }

  /// Commands that are answered in another way, and why.
  private func isKnown(_ words: [[UInt8]]) -> Bool {
    let words = words.map { String(decoding: $0, as: UTF8.self).lowercased() }
    // Redis shares small integers between keys, and counts 2147483647 references to each. Help is
    // in words of our own, about what there is.
    if words[0] == "object", words.count > 1, ["refcount", "help"].contains(words[1]) {
      return true
    }
    // What a key takes is another number here.
    if words[0] == "memory", words.count > 1, ["usage", "help"].contains(words[1]) { return true }
    // Redis 7.0 negates the rank, which overflows, and then takes the last match for the first; 7.2
    // refuses it with the words that are used here.
    return words[0] == "lpos" && words.contains("\(Int64.min)")
  }

  private func isClose(_ ours: [UInt8], _ theirs: [UInt8], _ name: String) -> Bool {
    guard let a = Node(parsing: ours), let b = Node(parsing: theirs), a.isList == b.isList,
      a.leaves.count == b.leaves.count
    else { return false }
    let tolerance = name.hasPrefix("p") || name.hasPrefix("hp") ? 10_000 : 10
    return zip(a.leaves, b.leaves).allSatisfy { a, b in
      guard let x = Int(text(a)), let y = Int(text(b)), x >= 0, y >= 0 else { return a == b }
      return abs(x - y) <= tolerance
    }
  }
}

/// Bytes as printable text.
func text(_ bytes: [UInt8]) -> String {
  bytes.map { byte in
    switch byte {
    case 13: "\\r"
    case 10: "\\n"
    case 32...126: String(UnicodeScalar(byte))
    default: "\\x" + String(byte, radix: 16)
    }
  }.joined()
}

func clockMilliseconds() -> UInt64 {
  var time = timespec()
  unsafe clock_gettime(CLOCK_REALTIME, &time)
  return UInt64(time.tv_sec) * 1000 + UInt64(time.tv_nsec) / 1_000_000
}

extension Node {
  /// The value of a map's key.
  fileprivate subscript(_ key: String) -> Node? {
    guard case .list(_, let nodes) = self else { return nil }
    let place = stride(from: 0, to: nodes.count, by: 2).first { nodes[$0].text == key }
    return place.map { nodes[$0 + 1] }
  }

  fileprivate var text: String { leaves.map { String(decoding: $0, as: UTF8.self) }.joined() }

  /// Arguments as COMMAND DOCS has them: all that a client makes a hint of. Groups and words that are
  /// written as they are have names, too, which nobody sees.
  fileprivate var usage: [String] {
    guard case .list(_, let arguments) = self else { return [] }
    return arguments.map { argument in
      let type = argument["type"]?.text ?? ""
      let isNamed = !["oneof", "block", "pure-token"].contains(type)
      let flags = argument["flags"]?.leaves.map { String(decoding: $0, as: UTF8.self) }
      let fields: [String?] = [
        type, isNamed ? argument["name"]?.text : nil, argument["key_spec_index"]?.text,
        argument["token"]?.text, flags?.sorted().joined(separator: " "),
        argument["arguments"]?.usage.joined(separator: ", "),
      ]
      return "(" + fields.map { $0 ?? "-" }.joined(separator: " ") + ")"
    }
  }
}

import CycladesSimulator
import Testing

@testable import CycladesStore

@Suite("DUMP and RESTORE", .enabled(if: RedisServer.isInstalled))
struct DumpTests {
  let redis: RedisServer
  let harness = Harness()

  init() throws { redis = try RedisServer() }

  static let keys = RandomCommands.pools.flatMap { pool in
    (0..<7).map { Array("\(pool)\($0)".utf8) }
  }

  /// What a key holds, in an order that does not depend on how it is kept.
  private func value(_ key: [UInt8], _ answer: ([[UInt8]]) throws -> [UInt8]) throws -> Node {
    let type = text(try answer([bytes("TYPE")[0], key]))
    let words: [String: (String, [String], Int)] = [
      "+string": ("GET", [], 1), "+list": ("LRANGE", ["0", "-1"], 1), "+set": ("SMEMBERS", [], 1),
      "+hash": ("HGETALL", [], 2), "+zset": ("ZRANGE", ["0", "-1", "WITHSCORES"], 2),
      "+stream": ("XRANGE", ["-", "+"], 1), "+none": ("GET", [], 1),
    ]
    let (name, rest, width) = try #require(words[type.replacing("\\r\\n", with: "")])
    let reply = try #require(Node(parsing: try answer([bytes([name])[0], key] + bytes(rest))))
    if type.hasPrefix("+zset") {
      // Redis 7.0 writes scores with more digits.
      let parts = reply.leaves.enumerated().map { index, word in
        index % 2 == 0 ? word : Array("\((Double(text(word)) ?? .nan) + 0)".utf8)
      }
      return .list(mark: 0, parts.map { .leaf(mark: 0, $0) })
    }
    return type.hasPrefix("+list") || type.hasPrefix("+stream") ? reply : reply.sorted(by: width)
  }

  @Test(
    "what one dumps the other restores, whatever it is", arguments: 1...3 as ClosedRange<UInt64>)
  func bothWays(seed: UInt64) throws {
    var commands = RandomCommands(seed: seed)
    harness.time = clockMilliseconds()
    let writes = (0..<800).map { _ in commands.next(time: Int64(harness.time)) }
      .filter { !text($0[0]).lowercased().hasPrefix("flush") }
    _ = try redis.call(RandomCommands.foundation + writes)
    let call = { [redis] in try redis.call([$0])[0] }
    var restored = 0
    for key in Self.keys {
      let payload = try #require(Node(parsing: try call([bytes("DUMP")[0], key])))
      guard case .leaf(mark: UInt8(ascii: "$"), let bytes) = payload else { continue }
      let restore = [Array("RESTORE".utf8), key, [UInt8(ascii: "0")], bytes]
      #expect(text(harness.run(restore)) == "+OK\\r\\n")
      #expect(text(harness.run(restore)).hasPrefix("-BUSYKEY"))
      let theirs = try value(key, call)
      #expect(try value(key) { harness.run($0) } == theirs, "\(text(key))")
      restored += 1
      // And back, under another name.
      guard let own = Node(parsing: harness.run([Array("DUMP".utf8), key]))?.leaves.first
      else { continue }
      let copy = Array("copy:".utf8) + key
      let reply = try call([restore[0], copy, restore[2], own, Array("REPLACE".utf8)])
      #expect(text(reply) == "+OK\\r\\n")
      #expect(try value(copy, call) == theirs, "\(text(key))")
    }
    #expect(restored > 20)
  }

  @Test("an end, options and damage are taken as by Redis")
  func options() throws {
    harness.time = clockMilliseconds()
    _ = harness("SET", "a", "value")
    let payload = try #require(Node(parsing: harness.run(bytes("DUMP a")))?.leaves.first)
    func both(_ line: String, _ payload: [UInt8]) throws {
      let words = line.split(separator: " ").map { $0 == "@" ? payload : Array($0.utf8) }
      #expect(text(harness.run(words)) == text(try redis.call([words])[0]), "\(line)")
    }
    _ = try redis.call("SET", "a", "value")
    for line in [
      "RESTORE a 0 @", "RESTORE a 0 @ REPLACE", "RESTORE b 100000 @", "PERSIST b", "GET b",
      "RESTORE c 1 @ ABSTTL", "EXISTS c", "RESTORE b 1 @ REPLACE ABSTTL", "EXISTS b",
      "RESTORE b -1 @", "RESTORE b x @", "RESTORE b 0 @ FOO", "RESTORE b 0 @ IDLETIME -1",
      "RESTORE b 0 @ FREQ 300", "RESTORE b 0 @ IDLETIME 3 FREQ 3", "RESTORE b 0 @ IDLETIME",
      "RESTORE b 0 @ IDLETIME 5 REPLACE", "DUMP none", "RESTORE b 0 x",
    ] { try both(line, payload) }
    for index in payload.indices {
      var damaged = payload
      damaged[index] ^= 1
      try both("RESTORE d 0 @", damaged)
      try both("RESTORE d 0 @", Array(payload[..<index]))
    }
    // Sound, and no value.
    var odd = Array(payload.dropLast(8))
    odd[0] = 77
    try both("RESTORE d 0 @", sealed(odd))
  }

  func sealed(_ bytes: [UInt8]) -> [UInt8] {
    var sum = RedisChecksum()
    sum.add(bytes)
    return bytes + (0..<8).map { UInt8(truncatingIfNeeded: sum.value >> (8 * $0)) }
  }

  @Test("a value that is refused leaves the old one in its place")
  func refusedValue() throws {
    let notANumber: [UInt8] = [5, 1, 1, 109] + [0, 0, 0, 0, 0, 0, 0xf8, 0x7f]
    // The second entry of the stream has the first one's name.
    let entries = [[1, 1], [0, 1], [1, 1], [0x81, 102, 2], [0, 1]] as [[UInt8]]
    let entry = [[2, 1], [0, 1], [0, 1], [0x81, 118, 2], [4, 1]] as [[UInt8]]
    let list = Self.packed(entries + entry + entry)
    let id = [UInt8](repeating: 0, count: 15) + [1]
    let sameNames = [15, 1, 16] + id + [UInt8(list.count)] + list + [2, 0, 1, 0] as [UInt8]
    for value in [notANumber, sameNames] {
      for words in ["SET k v", "RPUSH l a b"].map({ bytes($0) }) {
        _ = harness.run([bytes("DEL")[0], words[1]])
        _ = harness.run(words)
        let digest = harness.shard.digest
        let reply = harness.run(
          [bytes("RESTORE")[0], words[1], [48], sealed(value + [9, 0]), bytes("REPLACE")[0]])
        #expect(text(reply).hasPrefix("-ERR"), "\(text(reply))")
        #expect(harness.shard.digest == digest)
      }
    }
    #expect(
      text(harness.run(bytes("RESTORE new 0") + [sealed(notANumber + [9, 0])]))
        == "-ERR Bad data format\\r\\n")
    #expect(harness("DBSIZE") == ":2\r\n")
  }

  /// A packed list of elements that are in its form.
  private static func packed(_ elements: [[UInt8]]) -> [UInt8] {
    RestoreVerificationTests.listpack(raw: Array(elements.joined()), count: .max)
  }

  /// A string in the form that a dump has for long ones.
  private static func string(_ bytes: [UInt8]) -> [UInt8] {
    [0x80] + (0..<4).map { UInt8(truncatingIfNeeded: bytes.count >> (24 - 8 * $0)) } + bytes
  }

  @Test("a few bytes do not stand for a list without end")
  func packedLists() throws {
    // 132 elements in three bytes.
    let repeats = Array(repeating: [0xe0, 0xff, 1] as [UInt8], count: 400).joined()
    let length = 6 + 2 + 400 * 264 + 1
    let header = (0..<4).map { UInt8(truncatingIfNeeded: length >> (8 * $0)) } + [0xff, 0xff]
    let bytes = [7] + header + [0, 1] + repeats + [0, 0xff] as [UInt8]
    func big(_ number: Int) -> [UInt8] {
      [0x80] + (0..<4).map { UInt8(truncatingIfNeeded: number >> (24 - 8 * $0)) }
    }
    let node = [2, 0xc3] + big(bytes.count) + big(length) + bytes
    let payload = sealed([18, 8] + Array(repeating: node, count: 8).joined() + [9, 0])
    let name = Array("l".utf8)
    #expect(try RedisDump.commands(of: payload, name).count > 400)
    #expect(throws: DumpReader.Damage.self) {
      try RedisDump.commands(of: payload, name, growingBy: 1 << 20)
    }
  }

  @Test("a name that many entries of a stream share takes no memory without end")
  func sharedNames() {
    let name = [UInt8](repeating: 110, count: 1 << 20)
    let length = (0..<4).map { UInt8(truncatingIfNeeded: name.count >> (8 * $0)) }
    let head =
      [[1, 1], [0, 1], [1, 1], [0xf0] + length + name + [0x40, 0x80, 0x85], [0, 1]] as [[UInt8]]
    let entries = (0..<1200).map { number in
      [2, 1, 0, 1, 0xc0 | UInt8(number >> 8), UInt8(number & 0xff), 2, 0, 1, 4, 1] as [UInt8]
    }
    let id = [16] + [UInt8](repeating: 0, count: 15) + [1]
    let state = [0x44, 0xb0, 0, 0x44, 0xb0, 0] as [UInt8]
    let stream = [15, 1] + id + Self.string(Self.packed(head + entries)) + state
    let reply = harness.run(bytes("RESTORE s 0") + [sealed(stream + [9, 0])])
    #expect(text(reply) == "-ERR Bad data format\\r\\n")
    #expect(harness("DBSIZE") == ":0\r\n")
  }

}

import CycladesStateMachine
import Testing

@testable import CycladesStore

extension Harness {
  /// Runs a line, and returns the reply with spaces for its line ends.
  fileprivate func ask(_ line: String) -> String {
    String(decoding: run(bytes(line)), as: UTF8.self).split(separator: "\r\n")
      .joined(separator: " ")
  }

  fileprivate var eventNames: String {
    shard.takeEvents().map { "\($0.name)" }.joined(separator: " ")
  }

  /// The fields of `h` that have expired and wait to be removed.
  fileprivate var expiredCount: Int { shard.shard.expiredFieldCount(of: Array("h".utf8).rawSpan) }

  /// Adds the fields `prefix0`, `prefix1` and so on, which expire after `ttl` milliseconds.
  fileprivate func add(_ count: Int, _ prefix: String, to key: String, ttl: Int) {
    let pairs = (0..<count).flatMap { ["\(prefix)\($0)", "1"] }
    _ = run(bytes(["HSETEX", key, "PX", "\(ttl)", "FIELDS", "\(count)"] + pairs))
  }

  /// Answers a read as of the last log entry, which removes nothing.
  fileprivate func read(_ line: String) -> String {
    var reply = Reply()
    shard.read(packed(line).rawSpan, ApplyContext(group: 0, slot: 0, time: time), reply: &reply)
    return String(decoding: reply.bytes, as: UTF8.self).split(separator: "\r\n")
      .joined(separator: " ")
  }
}

private func packed(_ line: String) -> [UInt8] {
  let words = bytes(line)
  return PackedCommand.pack(found(words[0])!, Array(words.dropFirst()), .v2)
}

@Suite("Hash fields with a TTL")
struct FieldExpiryTests {
  /// A shard with the string `s` and the hash `h`, whose field `b` expires in 100 s.
  private func makeShard() -> Harness {
    let call = Harness()
    for line in ["HSET h a 1 b 2", "HEXPIRE h 100 FIELDS 1 b", "SET s x"] { _ = call.ask(line) }
    call.shard.noteEvents(KeyEvents.Kinds("EA")!, KeyEvents.Signal())
    return call
  }

  private static let mismatch =
    "-ERR numfields should be greater than 0 and match the provided number of fields"

  @Test("commands reply and notify as Valkey 9.1 does, and take Redis' options after the fields")
  func commands() {
    // The command; its reply; its events; the TTLs of a and b afterwards.
    let cases = """
      HEXPIRE h 10 FIELDS 3 a b c; *3 :1 :1 :-2; hexpire; 10 10
      HPEXPIRE h 1500 NX FIELDS 2 a b; *2 :1 :0; hexpire; 2 100
      HEXPIREAT h 1700000200 GT FIELDS 2 a b; *2 :0 :1; hexpire; -1 200
      HPEXPIREAT h 1700000200000 LT FIELDS 2 a b; *2 :1 :0; hexpire; 200 100
      HEXPIRE h 10 FIELDS 2 a b XX; *2 :0 :1; hexpire; -1 10
      HEXPIRE h 0 NX FIELDS 2 a b; *2 :2 :0; hexpired; -2 100
      HEXPIRE h 0 FIELDS 3 a a b; *3 :2 :-2 :2; hexpired del; -2 -2
      HEXPIRE none 10 FIELDS 1 a; *1 :-2; ; -1 100
      HEXPIRE h -1 FIELDS 1 a; -ERR invalid expire time in 'hexpire' command; ; -1 100
      HEXPIRE h 9223372036854775807 FIELDS 1 a; -ERR invalid expire time in 'hexpire' command; ; -1 100
      HEXPIRE h 10 NOW FIELDS 1 a; -ERR Unsupported option NOW; ; -1 100
      HEXPIRE h 10 FIELDS 9223372036854775807 a; \(Self.mismatch); ; -1 100
      HEXPIRE h 10 FIELDS 1 a b; \(Self.mismatch); ; -1 100
      HPTTL h FIELDS 3 a b c; *3 :-1 :100000 :-2; ; -1 100
      HEXPIRETIME h FIELDS 1 b; *1 :1700000100; ; -1 100
      HTTL h FIELDS 2 a; -ERR syntax error; ; -1 100
      HPERSIST h FIELDS 4 a b b c; *4 :-1 :1 :-1 :-2; hpersist; -1 -1
      HPERSIST s FIELDS 1 a; -WRONGTYPE Operation against a key holding the wrong kind of value; ; -1 100
      HGETEX h FIELDS 2 b c; *2 $1 2 $-1; ; -1 100
      HGETEX h FIELDS 1 a EX 5; *1 $1 1; hexpire; 5 100
      HGETEX h PERSIST FIELDS 1 b; *1 $1 2; hpersist; -1 -1
      HGETEX h PXAT 1 FIELDS 2 a a; *2 $1 1 $-1; hexpired; -2 100
      HGETEX h EX 1 PERSIST FIELDS 1 a; -ERR syntax error; ; -1 100
      HGETDEL h FIELDS 3 a a b; *3 $1 1 $-1 $1 2; hdel del; -2 -2
      HSETEX h FXX EX 7 FIELDS 2 a 1 b 2; :1; hset hexpire; 7 7
      HSETEX h FNX EX 7 FIELDS 2 a 1 c 2; :0; ; -1 100
      HSETEX h NX FIELDS 1 b 2; :0; ; -1 100
      HSETEX h KEEPTTL FIELDS 1 b 3; :1; hset; -1 100
      HSETEX h FIELDS 1 b 3; :1; hset; -1 -1
      HSETEX h EX 0 FIELDS 2 a 1 b 2; :1; hset hexpire hexpired del; -2 -2
      HSETEX h FIELDS 2 a 1 b; \(Self.mismatch); ; -1 100
      HSET h b 3; :0; hset; -1 -1
      HINCRBY h b 3; :5; hincrby; -1 100
      HINCRBYFLOAT h b 0.5; $3 2.5; hincrbyfloat; -1 100
      HSCAN h 0 NOVALUES MATCH b; *2 $1 0 *1 $1 b; ; -1 100
      SCAN 0 NOVALUES; -ERR NOVALUES option can only be used in HSCAN; ; -1 100
      """
    for line in cases.split(separator: "\n") {
      let (call, command) = (makeShard(), String(line.prefix { $0 != ";" }))
      let (reply, events) = (call.ask(command), call.eventNames)
      let ttls = call.ask("HTTL h FIELDS 2 a b").dropFirst(3).filter { $0 != ":" }
      #expect([command, reply, events, String(ttls)].joined(separator: "; ") == line)
    }
  }

  @Test("expired fields are invisible at once, and are removed in bounded batches")
  func backlog() {
    let call = makeShard()
    let (digest, usedBytes) = (call.shard.digest, call.shard.usedBytes)
    call.add(2000, "f", to: "h", ttl: 10)
    call.add(1, "f", to: "all", ttl: 20)
    _ = call.ask("RPUSH l h")
    #expect(call.shard.nextDeadline == call.time + 10)
    let isDue = [9, 10].map { call.shard.isDue(packed("HLEN h").rawSpan, by: call.time + $0) }
    #expect(isDue == [false, true])
    _ = call.eventNames
    call.time += 20
    call.shard.advance(to: call.time)
    #expect(call.eventNames == "hexpired")
    #expect(call.expiredCount == 2000 - 256)
    let reads = """
      HLEN h; :2
      HMGET h f999 a; *2 $-1 $1 1
      HEXISTS h f999; :0
      HSTRLEN h f999; :0
      HTTL h FIELDS 1 f999; *1 :-2
      HSCAN h 0 COUNT 5000 MATCH f*; *2 $1 0 *0
      SORT_RO l BY nosort GET *->f999; *1 $-1
      EXISTS all; :0
      TYPE all; +none
      KEYS a*; *0
      """
    for line in reads.split(separator: "\n") {
      let command = String(line.prefix { $0 != ";" })
      #expect("\(command); \(call.read(command))" == line)
    }
    for (command, count) in [
      ("HGETALL h", 4), ("HKEYS h", 2), ("HVALS h", 2), ("HRANDFIELD h 1", 1),
      ("HRANDFIELD h 9", 2), ("HRANDFIELD h -9", 9),
    ] {
      let reply = call.read(command)
      #expect(reply.hasPrefix("*\(count) ") && !reply.contains("f"), "\(command)")
    }
    #expect(call.cost("HGETALL h") > 0)
    #expect(call.ask("HINCRBY h f999 5") == ":5")
    #expect(call.ask("HTTL h FIELDS 1 f999") == "*1 :-1")
    #expect(call.ask("HDEL h f998 f999") == ":1")
    _ = call.eventNames
    while call.shard.hasExpiryBacklog { call.shard.advance(to: call.time) }
    #expect(call.eventNames.hasSuffix("hexpired hexpired del"))
    #expect(call.shard.keyCounts[0].withExpiringFields == 1)
    _ = call.ask("DEL l")
    #expect(call.shard.digest == digest && call.shard.usedBytes == usedBytes)
  }

  @Test("a key goes once, with its last field that has not expired")
  func lastField() {
    let call = makeShard()
    call.add(1000, "f", to: "h", ttl: 10)
    call.time += 10
    _ = call.eventNames
    #expect(call.ask("HDEL h a b") == ":2")
    #expect(call.eventNames == "hexpired hexpired hdel del")
    #expect(call.shard.keyCount == 1 && call.shard.nextDeadline == nil)
  }

  @Test("a field's expiry changes a watched key, also before the field is removed")
  func watching() {
    let call = makeShard()
    call.add(1000, "f", to: "earlier", ttl: 10)
    _ = call.ask("HSET earlier stays 1")
    func version() -> UInt64 { call.shard.shard.table.version(of: Array("h".utf8).rawSpan) }
    let before = version()
    call.shard.advance(to: call.time + 100_000)
    #expect(call.expiredCount == 1 && version() != before)
  }

  @Test("TTLs count in digest and memory, and cost nothing once they are gone")
  func accounting() {
    let call = makeShard()
    _ = call.ask("HPERSIST h FIELDS 1 b")
    let (digest, usedBytes) = (call.shard.digest, call.shard.usedBytes)
    var digests: Set = [digest]
    for line in ["HEXPIRE h 5 FIELDS 1 a", "HEXPIRE h 6 FIELDS 1 a", "HEXPIRE h 6 FIELDS 1 b"] {
      _ = call.ask(line)
      #expect(digests.insert(call.shard.digest).inserted && call.shard.usedBytes > usedBytes)
    }
    _ = call.ask("HSET h a 1 b 2")
    #expect(call.shard.digest == digest && call.shard.usedBytes == usedBytes)
  }

  @Test("TTLs survive COPY, RENAME, MOVE, DUMP and RESTORE, and an export")
  func copies() {
    let call = makeShard()
    for line in ["COPY h c", "RENAME c r", "MOVE r 1", "HPERSIST h FIELDS 1 b"] {
      _ = call.ask(line)
    }
    call.database = 1
    #expect(call.ask("HPTTL r FIELDS 2 a b") == "*2 :-1 :100000")
    call.add(30, "f", to: "r", ttl: 50)
    guard case .leaf(_, let payload)? = Node(parsing: call.run(bytes("DUMP r"))) else {
      Issue.record("DUMP failed")
      return
    }
    let digest = call.shard.digest
    let restore = bytes("RESTORE r 0") + [payload] + bytes("REPLACE")
    #expect(call.run(restore) == Array("+OK\r\n".utf8) && call.shard.digest == digest)

    let other = Harness()
    call.shard.forEachKey(argumentsMax: 8) { commands in
      for words in commands { _ = other.run(words) }
    }
    other.database = 1
    #expect(other.ask("HPTTL r FIELDS 4 a b f0 f29") == "*4 :-1 :100000 :50 :50")

    let older = Harness(clusterVersion: .v2)
    #expect(older.run(restore) == Array("-ERR Bad data format\r\n".utf8))
    _ = older.ask("HSET h a 1")
    #expect(older.ask("HSCAN h 0 NOVALUES") == "-ERR syntax error")
    #expect(older.ask("HEXPIRE h 1 FIELDS 1 a").hasPrefix("-ERR"))
  }

  @Test("RESTORE of a hash whose fields have all expired leaves no key")
  func restoreExpired() {
    let call = makeShard()
    _ = call.ask("HDEL h a")
    guard case .leaf(_, let payload)? = Node(parsing: call.run(bytes("DUMP h"))) else {
      Issue.record("DUMP failed")
      return
    }
    call.time += 100_000
    #expect(call.run(bytes("RESTORE s 0") + [payload] + bytes("REPLACE")) == Array("+OK\r\n".utf8))
    #expect(call.shard.keyCount == 0)
  }

  @Test("a snapshot keeps TTLs and expired fields, while the hash goes on changing")
  func snapshot() throws {
    let call = makeShard()
    call.add(900, "early", to: "h", ttl: 10)
    call.add(300, "late", to: "h", ttl: 1000)
    call.time += 10
    call.shard.advance(to: call.time)
    let (copy, digest) = (Harness(), call.shard.digest)
    var (source, part) = (call.shard.snapshot(), Reply())
    while source.next(into: &part, byteCountTarget: 500) {
      try copy.shard.restore(part.bytes.rawSpan)
      part.removeAll()
      call.shard.advance(to: call.time)
    }
    #expect(copy.shard.isRestored && copy.shard.digest == digest)
    #expect(copy.read("HLEN h") == ":302")
    while copy.shard.hasExpiryBacklog { copy.shard.advance(to: call.time) }
    #expect(copy.shard.digest == call.shard.digest)
    #expect(copy.shard.usedBytes == call.shard.usedBytes)
  }

  @Test("a hash migrates while its fields expire on both shards")
  func migration() throws {
    let (source, target) = (makeShard(), Harness())
    for step in 1...40 { source.add(20, "f\(step)-", to: "h", ttl: step) }
    _ = source.ask("EXPIRE h 1000")
    var (keys, partCount) = (DepartingKeys(firstSlot: 0, isWhole: true), 0)
    while !keys.isNearEnd(of: source.shard, count: 0) {
      let part = keys.next(of: source.shard, byteCountTarget: 400)
      var sessions = ClientSessions()
      try KeyTransfer.take(part.rawSpan, into: &target.shard.shard, &sessions)
      partCount += 1
      source.time += 1
      for shard in [source.shard, target.shard] { shard.advance(to: source.time) }
    }
    #expect(partCount > 10 && source.read("HLEN h") != ":2")
    #expect(target.shard.digest == source.shard.digest)
  }

  @Test("a reply that does not fit changes nothing")
  func longReply() {
    let call = Harness(valueBytesMax: 1 << 20)
    let value = [UInt8](repeating: 1, count: 900_000)
    for field in bytes("a b c") { _ = call.run(bytes("HSET h") + [field, value]) }
    let digest = call.shard.digest
    for line in ["HGETDEL h FIELDS 3 a b c", "HGETEX h EX 0 FIELDS 3 a b c"] {
      #expect(call.run(bytes(line)).first == UInt8(ascii: "-") && call.shard.digest == digest)
    }
  }
}

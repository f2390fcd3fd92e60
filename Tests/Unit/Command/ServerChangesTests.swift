import Testing

@testable import CycladesCommand
@testable import CycladesTools

@Suite("Changes that a server tells")
struct ServerChangesTests {
  @Test("of what replicas are told, changes of databases up to 15 are taken")
  func changes() throws {
    func words(_ text: String) -> [[UInt8]] { text.split(separator: " ").map { Array($0.utf8) } }
    var changes = ServerChanges(allowsPartial: true)
    let first = [
      "PING", "SELECT 0", "MULTI", "set a 1", "EXEC", "SELECT 3", "SET b 2", "SELECT 16", "SET c 3",
    ].map(words)
    #expect(
      try changes.requests(first) == ["SELECT 0", "set a 1", "SELECT 3", "SET b 2"].map(words))
    let second = ["DEL b", "FLUSHALL", "SELECT 0", "DEL a", "REPLCONF GETACK *"].map(words)
    #expect(try changes.requests(second) == ["FLUSHALL", "SELECT 0", "DEL a"].map(words))
  }

  @Test(
    "a change that cannot be followed is an error",
    arguments: [
      ["SWAPDB 0 1"], ["FLUSHDB"], ["SELECT 16", "SET a 1"], ["RESTORE-ASKING a 0 x"],
      ["RESTORE a 0 x"], ["XADD x IDMP p i 1-1 a b"], ["XIDMPRECORD x p i 1-1"],
    ])
  func refusals(lines: [String]) {
    var changes = ServerChanges(ownsAllKeys: false)
    #expect(throws: (any Error).self) {
      try changes.requests(lines.map { $0.split(separator: " ").map { Array($0.utf8) } })
    }
  }

  @Test(
    "what Redis 8 and Valkey 9 tell their replicas is said in older commands",
    arguments: [
      ("HGETDEL h FIELDS 2 a b", ["HDEL h a b"]),
      ("SET s b ifeq a PXAT 1798020467424", ["SET s b PXAT 1798020467424"]),
      ("SET ifeq IFEQ", ["SET ifeq IFEQ"]),
      (
        "MSETEX 2 a 1 b 2 NX PXAT 1798020467424",
        ["SET a 1 PXAT 1798020467424", "SET b 2 PXAT 1798020467424"]
      ),
      ("XDELEX x IDS 2 1-1 1-2", ["XDEL x 1-1 1-2"]),
      ("XDELEX x KEEPREF IDS 1 1-1", ["XDEL x 1-1"]),
      ("XADD x KEEPREF MAXLEN = 2 1-1 KEEPREF v", ["XADD x MAXLEN = 2 1-1 KEEPREF v"]),
      ("XADD x NOMKSTREAM IDMP p i 1-1 a b", ["XADD x NOMKSTREAM 1-1 a b"]),
      ("XADD x IDMPAUTO p * a b", []),
      ("XADD x DELREF 1-1 a b", ["XADD x 1-1 a b"]),
      ("XTRIM x MINID 3 KEEPREF", ["XTRIM x MINID 3"]),
      // What has no older form is left to be refused.
      ("XADD x ACKED MAXLEN 2 1-1 a b", ["XADD x ACKED MAXLEN 2 1-1 a b"]),
      ("XDELEX x ACKED IDS 1 1-1", ["XDELEX x ACKED IDS 1 1-1"]),
      // It leaves entries that were not pending, which XDEL would not.
      ("XACKDEL x g IDS 1 1-1", ["XACKDEL x g IDS 1 1-1"]),
      ("MSETEX 9223372036854775807 a 1", ["MSETEX 9223372036854775807 a 1"]),
      ("XDELEX x", ["XDELEX x"]),
    ])
  func newerCommands(said: String, older: [String]) throws {
    func words(_ text: String) -> [[UInt8]] { text.split(separator: " ").map { Array($0.utf8) } }
    var changes = ServerChanges(allowsPartial: true)
    #expect(try changes.requests([words(said)]) == older.map(words))
  }

  @Test(
    "the TTLs of hash fields are followed",
    arguments: [
      ("HPERSIST h FIELDS 1 a", "HPERSIST h FIELDS 1 a"),
      ("HSETEX nx fnx KEEPTTL FIELDS 1 NX XX", "HSETEX nx KEEPTTL FIELDS 1 NX XX"),
      ("HSETEX h FIELDS 1 a b FXX PXAT 5", "HSETEX h PXAT 5 FIELDS 1 a b"),
      ("HSETEX h FIELDS 2 a b", "HSETEX h FIELDS 2 a b"),
    ])
  func fieldTTLs(said: String, done: String) throws {
    func words(_ text: String) -> [[UInt8]] { text.split(separator: " ").map { Array($0.utf8) } }
    var changes = ServerChanges()
    #expect(try changes.requests([words(said)]) == [words(done)])
  }

  @Test(
    "keys of a server that is followed do not end by themselves",
    arguments: [
      ("SET a b PXAT 1000", "SET a b PXAT 4503599627371496"),
      ("SET a b ex 2 GET", "SET a b PXAT 4503599627372506 GET"),
      ("SET a EX KEEPTTL", "SET a EX KEEPTTL"),
      ("SETEX a 1 b", "SET a b PXAT 4503599627371506"),
      ("PSETEX a 1 b", "SET a b PXAT 4503599627370507"),
      ("PEXPIREAT a 1000 GT", "PEXPIREAT a 4503599627371496 GT"),
      ("EXPIRE a 1", "PEXPIREAT a 4503599627371506"),
      ("EXPIREAT a 1", "PEXPIREAT a 4503599627371496"),
      ("PEXPIREAT a 9223372036854775807", "PEXPIREAT a 9007199254740992"),
      ("EXPIRE a", "EXPIRE a"),
      ("HPEXPIREAT h 1000 GT FIELDS 1 a", "HPEXPIREAT h 4503599627371496 GT FIELDS 1 a"),
      ("HEXPIRE h 1 FIELDS 1 a", "HPEXPIREAT h 4503599627371506 FIELDS 1 a"),
      ("HSETEX h PXAT 1000 FIELDS 1 a b", "HSETEX h PXAT 4503599627371496 FIELDS 1 a b"),
      ("HSETEX h FIELDS 1 EX 1", "HSETEX h FIELDS 1 EX 1"),
    ])
  func postponedDeadlines(said: String, done: String) {
    func words(_ text: String) -> [[UInt8]] { text.split(separator: " ").map { Array($0.utf8) } }
    #expect(SuspendedTTLs.suspending(words(said), now: 10) == words(done))
  }
}

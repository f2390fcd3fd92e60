import CycladesStateMachine
import Glibc
import CycladesSimulator
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension DifferentialTests {
  @Test("a scan in steps finds what Redis' finds", arguments: [RESPVersion.v2, .v3])
  func scans(version: RESPVersion) throws {
    let pair = try Pair(version)
    for i in 0..<700 {
      let lines = [
        "HSET hash f\(i) v\(i)", "SADD set m\(i)", "ZADD zset \(i / 3).5 m\(i)", "SET key:\(i) v",
      ]
      #expect(try pair.run(lines.map { bytes($0) }).isEmpty)
    }
    for options in ["", "COUNT 1", "COUNT 7", "COUNT 1000", "MATCH *1*", "MATCH *[3-5] COUNT 50"] {
      for line in ["HSCAN hash @", "SSCAN set @", "ZSCAN zset @", "SCAN @", "SCAN @ TYPE zset"] {
        let (ours, theirs) = try pair.scan("\(line) \(options)")
        #expect(ours == theirs, "\(line) \(options)")
      }
    }
    for line in [
      "SCAN x", "SCAN 0 COUNT", "SCAN 0 COUNT 0", "SCAN 0 COUNT x", "SCAN 0 FOO 1",
      "HSCAN hash x", "HSCAN none x", "HSCAN none 0", "SSCAN hash 0", "ZSCAN zset 0 MATCH",
      "HSCAN none 0 FOO", "SSCAN set 0 COUNT -1", "SSCAN set 0 TYPE set", "SCAN 0 TYPE foo",
    ] {
      #expect(try pair.run([bytes(line)]).isEmpty, "\(line)")
    }
  }
}

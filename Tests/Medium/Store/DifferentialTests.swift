import CycladesSimulator
import CycladesStateMachine
import Glibc
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension DifferentialTests {
  @Test("random commands are answered as by Redis", arguments: 1...4)
  func randomCommands(seed: UInt64) throws {
    let version: RESPVersion = seed % 2 == 0 ? .v3 : .v2
    let pair = try Pair(version, database: seed > 2 ? Int(seed) : 0)
    var commands = RandomCommands(
      seed: Self.firstSeed + seed - 1 + UInt64(Self.commandCount), for: .chosen)
    var (compared, errors) = (0, 0)
    #expect(try pair.run(RandomCommands.foundation).isEmpty)
    while compared < Self.commandCount / 4 {
      pair.harness.time = clockMilliseconds()
      let batch = (0..<50).flatMap { _ -> [[[UInt8]]] in
        let command = commands.next(time: Int64(pair.harness.time))
        return commands.counts(command) ? [RandomCommands.sweep, command] : [command]
      }
      for difference in try pair.run(batch) {
        Issue.record("\(difference)")
        errors += 1
      }
      if let difference = try pair.transaction(
        (0..<4).map { _ in commands.next(time: Int64(pair.harness.time)) })
      {
        Issue.record("\(difference)")
        errors += 1
      }
      if let difference = try pair.script(
        (0..<4).map { _ in commands.next(time: Int64(pair.harness.time)) })
      {
        Issue.record("\(difference)")
        errors += 1
      }
      compared += batch.count + 4
      guard errors < 5 else { return }
    }
    #expect(compared >= Self.commandCount / 4)
  }

  @Test(
    "places near the poles and the date line are found like Redis' are",
    arguments: [1, 2] as [UInt64])
  func edgesOfTheMap(seed: UInt64) throws {
    let pair = try Pair(seed == 1 ? .v2 : .v3)
    var random = SeededRandom(seed)
    func place() -> String {
      var (x, y) = (Double.random(in: -180...180, using: &random), 85.05112878)
      if Bool.random(using: &random) { x = 180 - x / 60 }
      if Bool.random(using: &random) { y = Double.random(in: -y...y, using: &random) }
      return "\(x > 180 ? x - 360 : x) \(Bool.random(using: &random) ? y : -y)"
    }
    func size() -> Double { exp(Double.random(in: 3...17, using: &random)) }
    _ = try pair.run((0..<400).map { bytes("GEOADD g \(place()) m\($0)") })
    for _ in 0..<400 {
      let shape = Bool.random(using: &random) ? "BYRADIUS \(size())" : "BYBOX \(size()) \(size())"
      // In no order, which shows where it was looked.
      let search = "g FROMLONLAT \(place()) \(shape) m"
      let differences = try pair.run([
        bytes("GEOSEARCH \(search)"), bytes("GEOSEARCH \(search) COUNT 3 ANY DESC WITHDIST"),
        bytes("GEOSEARCHSTORE t \(search) COUNT 20"), bytes("ZRANGE t 0 -1 WITHSCORES"),
      ])
      #expect(differences.isEmpty, "\(differences)")
    }
  }
}

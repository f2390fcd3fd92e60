import ArgumentParser
import Testing

@testable import cyclades_checks

@Suite("cyclades-checks simulate")
struct SimulateCommandTests {
  @Test func knownSeedsAreRead() throws {
    let command = try SimulateCommand.parse([
      "--nodes", "--bugs", "--known-seed", "overtaking=2", "--known-seed", "forgetsEarly=70",
    ])
    #expect(command.knownSeed.map(\.bug) == ["overtaking", "forgetsEarly"])
    #expect(command.knownSeed.map(\.seed) == [2, 70])
  }

  @Test(arguments: [
    ("--nodes --bugs --known-seed overtaking", "give a bug and a seed"),
    ("--nodes --bugs --known-seed overtaking=-1", "give a bug and a seed"),
    ("--nodes --known-seed overtaking=2", "needs --bugs"),
  ])
  func badKnownSeed(line: String, message: String) {
    #expect {
      try SimulateCommand.parse(line.split(separator: " ").map(String.init))
    } throws: {
      SimulateCommand.message(for: $0).contains(message)
    }
  }
}

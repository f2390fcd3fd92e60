import CycladesReplicated
import FoundationEssentials
import Logging
import Testing

private struct Total: ReplicatedState, Codable {
  var value = 0

  mutating func apply(_ amount: Int, _ context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

private struct RenamedTotal: ReplicatedState, Codable {
  var sum = 0
  func apply(_ amount: Int, _ context: ApplyContext) {}
}

private func singleNode(in folder: String) -> ReplicatedConfiguration {
  var configuration = ReplicatedConfiguration(
    cluster: "total", node: 1, peers: [1: "127.0.0.1:0"], directory: folder)
  configuration.requestTimeout = .seconds(60)
  configuration.logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
  return configuration
}

@Suite(.timeLimit(.minutes(5))) final class RestartTests {
  private let folder = FileManager.default.temporaryDirectory.appending(path: "total-\(UUID())")
    .path

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  /// Adds `amounts` in a child process that must crash, and returns the position that it names.
  private func crash(adding amounts: [Int]) async -> CommandPosition? {
    let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
      [folder = folder as String, amounts = amounts as [Int]] in
      let total = try await Replicated.start(Total(), singleNode(in: folder))
      for amount in amounts { try await total.propose(amount) }
    }
    let words = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
      .split(separator: " ")
    return words.firstIndex(of: "(group:slot:index),").flatMap {
      CommandPosition(String(words[$0 - 1]))
    }
  }

  @Test func aCommandThatTrapsIsNamedAndCanBeSkipped() async throws {
    let position = try #require(await crash(adding: [5, .max]))
    #expect(await crash(adding: [0]) == position)
    var configuration = singleNode(in: folder)
    configuration.skippedCommands = [position]
    let value = try await Replicated.withReplica(Total(), configuration) { try await $0.propose(1) }
    #expect(value == 6)
  }

  @Test func aRestartShowsTheLatestStateAndRefusesAnotherSchema() async throws {
    let configuration = singleNode(in: folder)
    try await Replicated.withReplica(Total(), configuration) { total in
      try await total.propose(1)
      try await total.takeSnapshot()
      for _ in 0..<3 { try await total.propose(1) }
    }
    let error = await #expect(throws: ReplicationError.self) {
      _ = try await Replicated.start(RenamedTotal(), configuration)
    }
    #expect(error?.message.contains("field \"sum\"") == true)
    #expect(error?.message.contains("not done") == true)

    let total = try await Replicated.start(Total(), configuration)
    var seen: [Int] = []
    for try await state in total.throwingStates {
      seen.append(state.value)
      if seen.count == 1 { try await total.propose(10) } else { await total.stop() }
    }
    #expect(seen == [4, 14])
  }
}

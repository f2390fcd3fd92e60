import CycladesReplicated
import FoundationEssentials
import Testing

private struct Trials: ReplicatedState, Codable {
  enum Command: Codable { case begin, end, remind }

  func apply(_ command: Command, _ context: ApplyContext) {
    if command == .begin { context.schedule(Command.remind, after: .seconds(9000), name: "mail") }
    if command == .end { context.cancelTimer("mail") }
  }
}

private struct NextTrials: ReplicatedState, Codable {
  enum Command: Codable { case begin, end }
  static let appVersion = 2

  func apply(_ command: Command, _ context: ApplyContext) {}
}

private struct Uploads: ReplicatedState, Codable {
  struct Entry: Codable {
    enum CodingKeys: CodingKey { case schema, size }
    let schema = 1
    var size: Size
  }

  /// A negative one encodes, and does not decode.
  struct Size: Codable {
    var value: Int
    init(_ value: Int) { self.value = value }
    init(from decoder: any Decoder) throws { value = Int(try UInt(from: decoder)) }
    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
  }

  var entries: [Entry] = []

  mutating func apply(_ size: Int, _ context: ApplyContext) {
    entries.append(Entry(size: Size(size)))
  }
}

@Suite(.timeLimit(.minutes(5))) struct ReadBackTests {
  @Test(arguments: [false, true], [false, true])
  func aReleaseThatLacksAPendingTimerDoesNotStart(isSharded: Bool, hasSnapshot: Bool) async throws {
    let nodes = try Nodes(1)
    let configuration = nodes[1]
    var node = try await AppNode(Trials(), configuration, isSharded: isSharded)
    try await node.propose(.begin)
    await node.stop()
    if !hasSnapshot {
      let files = try FileManager.default.subpathsOfDirectory(atPath: configuration.directory)
      for file in files where file.contains("snap") {
        try FileManager.default.removeItem(atPath: configuration.directory + "/" + file)
      }
    }
    let error = await failure {
      try await AppNode(NextTrials(), configuration, isSharded: isSharded).stop()
    }
    #expect(error?.message.contains(hasSnapshot ? "\"remind\"" : "replaying the log") == true)

    node = try await AppNode(Trials(), nodes[1], isSharded: isSharded)
    try await node.propose(.end)
    await node.stop()
    try await AppNode(NextTrials(), nodes[1], isSharded: isSharded).stop()
  }

  @Test func aSnapshotThatDoesNotDecodeNeverReplacesTheLog() async throws {
    let nodes = try Nodes(1)
    try await Replicated.withReplica(Uploads(), nodes[1]) { uploads in
      try await uploads.propose(1)
      try await uploads.takeSnapshot()
      try await uploads.propose(-1)
      let error = await failure { try await uploads.takeSnapshot() }
      #expect(error?.message.contains("entries[1].size") == true)
      try await uploads.propose(2)
    }
    let sizes = try await Replicated.withReplica(Uploads(), nodes[1]) {
      try await $0.read { $0.entries.map(\.size.value) }
    }
    #expect(sizes == [1, -1, 2])
  }
}

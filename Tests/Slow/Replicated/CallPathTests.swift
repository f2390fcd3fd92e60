import CycladesReplicated
import CycladesReplication
import CycladesTransport
import Testing

@testable import CycladesReplicatedTests

private struct Words: ReplicatedState, Codable {
  struct Word: Codable {
    var text: String

    func encode(to encoder: any Encoder) throws {
      var fields = encoder.container(keyedBy: CodingKeys.self)
      if text != "unencodable" { try fields.encode(text, forKey: .text) }
    }
  }

  struct Empty: Error, Codable {}

  var all = ""

  mutating func apply(_ word: Word, _ context: ApplyContext) throws(Empty) -> String {
    if word.text.isEmpty { throw Empty() }
    all += word.text
    return all
  }
}

private struct Echo: StateMachine {
  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(command)
  }
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) { reply.append(query) }
  func snapshot() -> any SnapshotSource { WholeSnapshot([0]) }
  func restore(_ part: RawSpan) {}
}

extension Result {
  /// The value, the code of a `ReplicationError`, or another error.
  fileprivate var summary: String {
    do { return "\(try get())" } catch {
      return (error as? ReplicationError)?.code.description ?? "\(error)"
    }
  }
}

/// Tasks on a reactor, and batches.
@Suite(.timeLimit(.minutes(3)))
struct CallPathTests {
  @Test func allPathsShareOneLog() async throws {
    let nodes = try Nodes(3)
    var replicas: [Replicated<Numbers>] = []
    for node: NodeID in [1, 2, 3] { replicas.append(try await .start(Numbers(), nodes[node])) }
    try await withThrowingDiscardingTaskGroup { group in
      for task in 0..<60 {
        let replica = replicas[task % 3]
        group.addTask(executorPreference: task % 2 == 0 ? replica.executor : nil) {
          let numbers = Array(10 * task..<10 * task + 10)
          var ends = [try await replica.propose(numbers[0])]
          ends += try await replica.propose(contentsOf: numbers[1...]).map { try $0.get() }
          let found = try await replica.read { [ends] state in ends.map { state.entries[$0 - 1] } }
          #expect(found == numbers && ends == ends.sorted())
        }
      }
    }
    #expect(try await replicas[1].read { $0.entries.sorted() } == Array(0..<600))
    for replica in replicas { await replica.stop() }
  }

  @Test func eachCommandOfABatchHasItsOwnOutcome() async throws {
    let nodes = try Nodes(1)
    var configuration = nodes[1]
    configuration.commandBytesMax = 100
    let (long, large) = (String(repeating: "b", count: 40), String(repeating: "c", count: 200))
    let words = ["a", "", "unencodable", long, large, "d"].map(Words.Word.init)
    let expected = ["a", "Empty()", "notDone", "a\(long)", "notDone", "a\(long)d"]
    let replica = try await Replicated.start(Words(), configuration)
    #expect(try await replica.propose(contentsOf: words).map(\.summary) == expected)
    #expect(try await replica.propose(contentsOf: []).isEmpty)
    await replica.stop()
    #expect(try await replica.propose(contentsOf: words).allSatisfy { $0.summary == "notDone" })
    let inMemory = try await Replicated.inMemory(Words()).propose(contentsOf: words[..<4])
    #expect(inMemory.map(\.summary) == Array(expected[..<4]))
  }

  @Test func bytesTakeEveryPath() async throws {
    let nodes = try Nodes(1)
    let replica = try await Replica.start(nodes[1].resolved(), logger: nodes[1].logger) { Echo() }
    // The batch spans several requests.
    let commands = [0, 24, 25, 200_000, 1, 200_000, 2000].map {
      [UInt8](repeating: UInt8($0 % 251), count: $0)
    }
    for executor in [replica.executor, nil] {
      try await withTaskExecutorPreference(executor) {
        let replies = try await replica.propose(contentsOf: commands).map { try $0.get() }
        #expect(replies == commands)
        for command in commands {
          let size = try await replica.propose(command) { $0.byteCount }
          async let here = replica.read(command, from: .here)
          async let stale = replica.read(command, from: .hereStale)
          let answers = try await [replica.read(command), here, stale]
          #expect(size == command.count && answers == [command, command, command])
        }
      }
    }
    let error = await failure {
      _ = try await replica.propose(contentsOf: repeatElement(commands[3], count: .max))
    }
    #expect(error?.code == .notDone && error?.message.contains("64 MiB") == true)
    await replica.stop()
  }

  @Test func aCancelledBatchIsUnknownOnceSubmitted() async throws {
    let nodes = try Nodes(3)
    let alone = try await Replicated.start(Numbers(), nodes[1])
    let task = Task(executorPreference: alone.executor) {
      try await (alone.propose(contentsOf: [1, 2]) + alone.propose(contentsOf: [3])).map(\.summary)
    }
    // The executor runs its tasks in order.
    await Task(executorPreference: alone.executor) { task.cancel() }.value
    #expect(try await task.value == ["unknown", "unknown", "notDone"])
    await alone.stop()
  }

  @Test func loopsOnTheReactorHoldUpNeitherCommandsNorAStop() async throws {
    let nodes = try Nodes(1)
    let replica = try await Replicated.start(Numbers(), nodes[1])
    let loop = Task(executorPreference: replica.executor) {
      while !Task.isCancelled { _ = try? await replica.readStale { $0.entries.count } }
    }
    try await replica.propose(1)
    await replica.stop()
    loop.cancel()
    await loop.value
    let error = await withTaskExecutorPreference(replica.executor) {
      await failure { try await replica.propose(2) }
    }
    #expect(error?.code == .notDone && error?.message.contains("has stopped") == true)
  }

  @Test func shardsRunOnSeveralReactors() async throws {
    let nodes = try Nodes(4)
    func start(_ node: NodeID, reactors: Int) async throws -> Sharded<Numbers> {
      var configuration = nodes[node, knowing: max(3, node)]
      (configuration.reactors, configuration.isJoining) = (reactors, node == 4)
      return try await .start(Numbers(), shards: 5, replicationFactor: 2, configuration)
    }
    func check(_ node: Sharded<Numbers>, count: Int) async throws {
      for shard in node.shards {
        #expect(
          try await node.read(shard: shard) { $0.entries }
            == (0..<count).filter { node.shard(of: "\($0)") == shard })
      }
    }
    let founders = try await [start(1, reactors: 2), start(2, reactors: 3), start(3, reactors: 1)]
    let ends = try await founders[1].propose(contentsOf: 0..<50) { "\($0)" }.map { try $0.get() }
    let shards = (0..<50).map { founders[0].shard(of: "\($0)") }
    #expect(ends == shards.indices.map { last in shards[...last].count { $0 == shards[last] } })
    try await withTaskExecutorPreference(founders[0].executor(for: "50")) {
      _ = try await founders[0].propose(50, key: "50")
    }
    for node in founders { try await check(node, count: 51) }

    var joined = try await start(4, reactors: 2)
    try await founders[0].add(4, at: nodes.peers[4]!)
    for node: NodeID in [1, 3] { try await joined.remove(node) }
    try await wait {
      try await joined.status().map(\.members) == Array(repeating: [2, 4], count: 5)
    }
    for node in [founders[0], founders[2], joined] { await node.stop() }
    let refusal = await failure { _ = try await start(4, reactors: 1) }
    #expect(refusal?.message.contains("`reactors` set to 2") == true)
    joined = try await start(4, reactors: 2)
    try await check(joined, count: 51)
    for node in [founders[1], joined] { await node.stop() }
  }
}

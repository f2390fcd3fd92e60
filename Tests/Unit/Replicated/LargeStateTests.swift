import CycladesReplicated
import CycladesReplication
import FoundationEssentials
import Glibc
import Synchronization
import Testing

/// Holds up the threads that code a state. Each test has its own.
private final class Gate: Sendable {
  static let all = (0..<4).map { _ in Gate() }

  let state = Mutex((isOpen: true, waiting: 0, passed: 0))

  var waiting: Int { state.withLock { $0.waiting } }

  func set(open: Bool) { state.withLock { $0.isOpen = open } }

  func pass() {
    state.withLock { $0.waiting += 1 }
    while !state.withLock({ $0.isOpen }) { usleep(1000) }
    state.withLock { ($0.waiting, $0.passed) = ($0.waiting - 1, $0.passed + 1) }
  }
}

private struct Archive: ReplicatedState, Codable {
  /// An element that passes a gate when it is coded.
  struct Marker: Codable {
    var gate: Int
    var isForDecoding = false

    func encode(to encoder: any Encoder) throws {
      if !isForDecoding { Gate.all[gate].pass() }
      try [gate, isForDecoding ? 1 : 0].encode(to: encoder)
    }
  }

  enum Command: Codable {
    case fill(gate: Int, isForDecoding: Bool)
    case count(padding: String)
  }

  var count = 0
  var pages: TreeDictionary<Int, String> = [:]
  /// It comes after the pages, so only a pass over the whole state reaches it.
  var markers: [Int: Marker] = [:]

  mutating func apply(_ command: Command, _ context: ApplyContext) {
    guard case .fill(let gate, let isForDecoding) = command else { return count += 1 }
    for page in 0..<300 { pages[page] = String(repeating: "x", count: 4096) }
    markers[0] = Marker(gate: gate, isForDecoding: isForDecoding)
  }
}

extension Archive.Marker {
  init(from decoder: any Decoder) throws {
    let numbers = try [Int](from: decoder)
    self.init(gate: numbers[0], isForDecoding: numbers[1] == 1)
    // The thread that writes a snapshot decodes it too.
    let thread = try String(contentsOfFile: "/proc/thread-self/comm", encoding: .utf8)
    if isForDecoding, !thread.contains("snapshot") { Gate.all[gate].pass() }
  }
}

@Suite(.timeLimit(.minutes(3)))
struct LargeStateTests {
  private let count = Archive.Command.count(padding: "")

  @Test func commandsContinueDuringASnapshot() async throws {
    let (nodes, gate) = (try Nodes(1), Gate.all[0])
    var replica = try await Replicated.start(Archive(), nodes[1])
    gate.set(open: false)
    try await replica.propose(.fill(gate: 0, isForDecoding: false))
    let snapshot = Task { [replica] in try await replica.takeSnapshot() }
    try await wait { gate.waiting == 1 }
    for _ in 0..<10 { try await replica.propose(count) }
    gate.set(open: true)
    try await snapshot.value
    await replica.stop()
    replica = try await Replicated.start(Archive(), nodes[1])
    #expect(try await replica.read { [$0.count, $0.pages.count] } == [10, 300])
    await replica.stop()
  }

  @Test func aReplicaServesWhileItRestores() async throws {
    let (nodes, gate) = (try Nodes(2), Gate.all[1])
    let first = try await Replicated.start(Archive(), nodes[1, knowing: 1])
    try await first.propose(.fill(gate: 1, isForDecoding: true))
    gate.set(open: false)
    var configuration = nodes[2]
    configuration.isJoining = true
    let second = try await Replicated.start(Archive(), configuration)
    let adding = Task { try await first.add(2, at: nodes.peers[2]!, timeout: .seconds(120)) }
    try await wait { gate.waiting == 1 }
    try await second.propose(count)
    gate.set(open: true)
    try await adding.value
    #expect(try await second.read { [$0.count, $0.pages.count] } == [1, 300])
    for replica in [first, second] { await replica.stop() }
  }

  @Test(arguments: [false, true]) func replicasTakeTurns(forSnapshots: Bool) async throws {
    let (nodes, number) = (try Nodes(3), forSnapshots ? 2 : 3)
    let (gate, coder) = (Gate.all[number], CommandCoder<Archive>())
    var replicas: [Replica] = []
    for node: NodeID in [1, 2, 3] {
      var configuration = try await nodes[node].resolved()
      configuration.app = AppSettings(version: 1, groupCount: 1)
      (configuration.limits.segmentBytes, configuration.limits.logBytesTarget) = (1 << 20, 8 << 20)
      replicas.append(
        try await .start(configuration, logger: nodes[node].logger) { TypedMachine(Archive()) })
    }
    // A replica that missed the first entries would ask for a snapshot.
    for replica in replicas { _ = try await replica.read([], from: .here) }
    gate.set(open: false)
    let padded = try coder.encode(
      .count(padding: String(repeating: "x", count: forSnapshots ? 1 << 20 : 0)))
    _ = try await replicas[0].propose(coder.encode(.fill(gate: number, isForDecoding: false)))
    // The log passes its target, or the state its first digest.
    for _ in 0..<(forSnapshots ? 9 : 70) { _ = try await replicas[0].propose(padded) }
    try await wait { gate.waiting > 0 }
    try await Task.sleep(for: .seconds(1))
    for replica in replicas { _ = try await replica.propose(coder.encode(count)) }
    #expect(gate.waiting < 3)
    gate.set(open: true)
    try await wait { gate.state.withLock { $0.passed } >= (forSnapshots ? 6 : 3) }
    for replica in replicas { await replica.stop() }
    #expect(!nodes.log.has("differ") && !nodes.log.has("quorum"))
  }
}

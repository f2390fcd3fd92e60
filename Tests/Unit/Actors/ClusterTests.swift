import CycladesActors
import CycladesSupport
import CycladesTransport
import Foundation
import Logging
import Testing

#if Metrics
  import Metrics
  import MetricsTestKit
#endif
#if Tracing
  import InMemoryTracing
  import Tracing
#endif

/// Nodes on loopback, with data folders.
final class LoopbackNodes {
  var options = ActorOptions()
  let folder = NSTemporaryDirectory() + "cyclades-actors-\(UUID())"
  let ports: [UInt16]
  private(set) var certificates: [UInt32: TLS] = [:]

  init() throws {
    ports = try freePorts(4)
    options.shards = 6
  }

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  /// Gives node 3 a certificate that the others do not accept.
  func issueCertificates() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    let script = URL(filePath: #filePath).deletingLastPathComponent().appending(
      path: "../../System/certificates.sh")
    try Process.run(script, arguments: [folder]).waitUntilExit()
    for (node, name) in zip(UInt32(1)..., ["node", "node", "other"]) {
      certificates[node] = try TLS(
        certificate: "\(folder)/\(name).pem", key: "\(folder)/\(name).key",
        roots: folder + (name == "node" ? "/roots.pem" : "/other-roots.pem"))
    }
  }

  func start(
    _ node: UInt32, founders: UInt32 = 3, _ actors: [any DurableActor.Type] = [Cart.self],
    restoringFrom backup: String? = nil
  ) async throws -> ActorCluster {
    try await ActorCluster.start(
      configuration(node, founders: founders), actors: actors, options: options,
      restoringFrom: backup)
  }

  func configuration(_ node: UInt32, founders: UInt32) -> ReplicatedConfiguration {
    let peers = Set(Array(1...founders) + [node]).map {
      (NodeID($0), "127.0.0.1:\(ports[Int($0) - 1])")
    }
    var configuration = ReplicatedConfiguration(
      cluster: "test", node: NodeID(node), peers: .init(uniqueKeysWithValues: peers),
      directory: "\(folder)/\(node)")
    configuration.logger.logLevel = .critical
    configuration.isJoining = node > founders
    configuration.reactors = node == 2 ? 2 : 1
    configuration.tls = certificates[node]
    return configuration
  }
}

func waitUntil(
  sourceLocation: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool
) async throws {
  for _ in 0..<600 {
    if try await condition() { return }
    try await Task.sleep(for: .milliseconds(50))
  }
  Issue.record("the condition never held", sourceLocation: sourceLocation)
}

distributed actor Profile: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var name = "", legacy = 0 }
  var state = State()

  /// Fails as a timer, which so stays pending however slow the machine is.
  distributed func rename(_ name: String) throws {
    if state.legacy == 1 { throw CancellationError() }
    state.name = name
  }

  distributed func renameLater(_ name: String) async throws {
    state.legacy = 1
    try await schedule("rename", after: .seconds(2)) { try await $0.rename(name) }
  }

  distributed func name() -> String { state.name }
}

/// A later release of `Profile`, with another name, another field and another method.
distributed actor Member: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var name = "", title: String? }
  static let typeName = "Profile"
  static let renamedMethods = ["rename(_:)": "setName(_:title:)"]
  static let stateCodec = StateCodec<State>.codable(dropping: ["legacy"])
  var state = State()

  distributed func setName(_ name: String, title: String?) {
    state = State(name: name, title: title)
  }
  distributed func name() -> String { state.name }
}

/// A release that has broken the rules.
distributed actor Careless: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var name = "" }
  static let typeName = "Profile"
  var state = State()

  distributed func rename(_ number: Int) {}
  distributed func name() -> String { state.name }
  distributed func other() {}
}

@Suite struct ActorClusterTests {
  @Test("a later release reads states and timers by the rules, and loses nothing without them")
  func releases() async throws {
    let nodes = try LoopbackNodes()
    var cluster = try await nodes.start(1, founders: 1, [Profile.self])
    try await cluster.actor(Profile.self, "a").renameLater("Ada")
    await cluster.stop()

    for type in [Careless.self, Cart.self] as [any DurableActor.Type] {
      let error = await #expect(throws: ReplicationError.self) {
        try await nodes.start(1, founders: 1, [type])
      }
      #expect(error?.description.contains(#"timer "rename" of Profile("a")"#) == true)
    }
    nodes.options.checksRelease = false
    cluster = try await nodes.start(1, founders: 1, [Careless.self])
    nodes.options.checksRelease = true
    let text = await expectFailure(.coding) { try await cluster.actor(Careless.self, "a").name() }
    #expect(text.contains(#"Profile("a")"#) && text.contains("legacy"))
    #expect(try await cluster.actor(Careless.self, "b").name() == "")
    await cluster.stop()

    cluster = try await nodes.start(1, founders: 1, [Member.self])
    try await waitUntil { try await cluster.actor(Member.self, "a").name() == "Ada" }
    await cluster.stop()
  }

  @Test("a node of another release says which type, method or argument it does not know")
  func mixedReleases() async throws {
    let nodes = try LoopbackNodes()
    // So that each node leads some shards.
    nodes.options.replicationFactor = 1
    let old = try await nodes.start(1, founders: 2, [Profile.self])
    let new = try await nodes.start(2, founders: 2, [Careless.self, Cart.self])
    var codes: Set<ActorError.Code> = []
    try await waitUntil {
      for key in (0..<30).map(String.init) {
        let (actor, cart) = (new.actor(Careless.self, key), new.actor(Cart.self, key))
        let calls: [() async throws -> Void] = [
          { try await actor.other() }, { try await actor.rename(1) },
          { _ = try await cart.items() },
        ]
        for call in calls {
          do { try await call() } catch let error as ActorError where error.outcome == .notDone {
            codes.insert(error.code)
          }
        }
      }
      return codes == [.unknownActor, .unknownMethod, .coding]
    }
    for cluster in [old, new] { await cluster.stop() }
  }

  #if Metrics
    @Test("a call that changes nothing commits nothing")
    func metrics() async throws {
      let metrics = TestMetrics()
      try await withActors { memory, cart in
        for _ in 0..<5 { _ = try await cart("a").items() }
        _ = try await cart("a").add("tea")
        _ = try? await cart("a").fail()
        let export = Task {
          await withMetricsFactory(metrics) { await memory.cluster.exportMetrics() }
        }
        try await waitUntil { (try? metrics.expectGauge("cyclades_actors_stored").lastValue) == 1 }
        export.cancel()
      }
      #expect(try metrics.expectCounter("cyclades_actor_calls_total").totalValue == 7)
      #expect(try metrics.expectCounter("cyclades_actor_commits_total").totalValue == 1)
    }
  #endif

  #if Tracing
    @Test("the span of a method is a child of its caller's")
    func tracing() async {
      // A tracer is bootstrapped once in a process.
      await #expect(processExitsWith: .success) {
        let tracer = InMemoryTracer()
        InstrumentationSystem.bootstrap(tracer)
        try await withActors { _, cart in _ = try await cart("a").ask(["b"], pause: false) }
        let spans = tracer.finishedSpans
        #expect(spans.map(\.operationName) == Array(repeating: "Cart/ask(_:pause:)", count: 4))
        #expect(spans.dropLast().map(\.parentSpanID) == spans.dropFirst().map(\.spanID))
      }
    }
  #endif
}

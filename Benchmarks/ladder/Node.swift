import CycladesActors
import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging

enum Layer: String, CaseIterable {
  case language, core, replica, replicated, sharded, actors
  #if Macros
    case fastCodable
  #endif
}

/// A running layer.
typealias Perform = @Sendable (Request) async throws -> Tally

/// The settings of this process, from which it starts its layer.
struct Node {
  private static let batchSize = 10

  let layer: Layer
  /// For actors, 0 selects the default.
  let shards: Int
  /// The keys as strings, made before any measurement.
  let names: [String]
  let id: NodeID
  let directory: String
  let peers: [NodeID: SocketAddress]
  private(set) var logger = Logger(label: "ladder", factory: StreamLogHandler.standardError(label:))

  init(_ arguments: [String]) throws {
    guard arguments.count == 6, let layer = Layer(rawValue: arguments[0]),
      let shards = Int(arguments[1]), let keys = UInt(arguments[2]), let id = UInt32(arguments[3]),
      let port = UInt16(arguments[5])
    else { throw Failure("this is one node of a benchmark; run `make bench ARGS=ladder`") }
    self.layer = layer
    self.shards = shards
    self.id = NodeID(id)
    names = (0..<keys).map { "user\($0)" }
    directory = arguments[4]
    peers = [1: port, 2: port + 1, 3: port + 2].mapValues { .loopback(port: $0) }
    logger.logLevel = .error
  }

  var configuration: ReplicatedConfiguration {
    var configuration = ReplicatedConfiguration(
      cluster: "bench", node: id, peers: peers.mapValues(\.description), directory: directory)
    configuration.logger = logger
    configuration.requestTimeout = .seconds(60)
    return configuration
  }

  func start() async throws -> Perform {
    switch layer {
    case .language: return LoopbackSystem.load(keyCount: names.count).perform
    case .core: return try CallbackLoad.start(self)
    case .replica: return try await startReplica()
    case .replicated: return try await startReplicated()
    case .sharded: return try await startSharded()
    case .actors: return try await ActorLoads(self).perform
    #if Macros
      case .fastCodable:
        let replica = try await Replicated.start(MacroCounters(), configuration)
        return CounterLoad(
          increment: { [names] in try await replica.propose(.init(name: names[$0], amount: 1)) },
          value: { [names] key in try await replica.read { $0.values[names[key], default: 0] } }
        ).perform
    #endif
    }
  }

  private func startReplica() async throws -> Perform {
    let replica = try await Replica.start(
      .init(cluster: "bench", node: id, peers: peers, directory: directory), logger: logger
    ) { RawCounters() }
    return CounterLoad { [names] key in
      try await replica.propose(Array(names[key].utf8)) { $0.littleEndianInteger() ?? 0 }
    } value: { [names] key in
      Int(littleEndianBytes: try await replica.read(Array(names[key].utf8)))
    }.perform
  }

  private func startReplicated() async throws -> Perform {
    let replica = try await Replicated.start(CodableCounters(), configuration)
    let load = CounterLoad(executor: replica.executor) { [names] key in
      try await replica.propose(.init(name: names[key], amount: 1))
    } value: { [names] key in
      try await replica.read { $0.values[names[key], default: 0] }
    }
    return { [names] request in
      guard request.action == .writeBatches else { return try await load.perform(request) }
      return try await Tally.ofTasks(max(1, request.callers / Self.batchSize)) { _, tally in
        var random = FastRandom()
        while tally.operations == 0 || !request.isExpired {
          let keys = (0..<Self.batchSize).map { _ in random.key(in: request.keys) }
          let commands = keys.lazy.map { CodableCounters.Command(name: names[$0], amount: 1) }
          for (key, result) in zip(keys, try await replica.propose(contentsOf: commands)) {
            tally.record(reply: try result.get(), key: key)
          }
        }
      }
    }
  }

  private func startSharded() async throws -> Perform {
    let sharded = try await Sharded.start(CodableCounters(), shards: shards, configuration)
    return CounterLoad { [names] key in
      try await sharded.propose(.init(name: names[key], amount: 1), key: names[key])
    } value: { [names] key in
      try await sharded.read(key: names[key]) { $0.values[names[key], default: 0] }
    }.perform
  }
}

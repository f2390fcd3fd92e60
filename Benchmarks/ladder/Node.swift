import CycladesActors
import CycladesOperations
import CycladesPaxos
import CycladesReplicated
import CycladesReplication
import CycladesTransport
import FoundationEssentials
import Logging

enum Layer: String, CaseIterable {
  case language, core, replica, replicated, sharded, actors, indexes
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
  /// For actors, 0 makes it a client.
  let id: NodeID
  let directory: String
  let peers: [NodeID: SocketAddress]
  private(set) var logger = Logger(label: "ladder", factory: StreamLogHandler.standardError(label:))

  init(_ arguments: [String]) throws {
    guard arguments.count == 7, let layer = Layer(rawValue: arguments[0]),
      let shards = Int(arguments[1]), let keys = UInt(arguments[2]), let id = UInt32(arguments[3]),
      let port = UInt16(arguments[5]), let count = UInt16(arguments[6])
    else { throw Failure("this is one node of a benchmark; run `make bench ARGS=ladder`") }
    self.layer = layer
    self.shards = shards
    self.id = NodeID(id)
    names = (0..<keys).map { "user\($0)" }
    directory = arguments[4]
    peers = Dictionary(
      uniqueKeysWithValues: (0..<count).map { (NodeID(UInt32($0) + 1), .loopback(port: port + $0)) }
    )
    logger.logLevel = .error
  }

  var configuration: ReplicatedConfiguration {
    var configuration = ReplicatedConfiguration(
      cluster: "bench", node: id, peers: peers.mapValues(\.description), directory: directory)
    configuration.logger = logger
    configuration.requestTimeout = .seconds(60)
    return configuration
  }

  func startActors(_ types: [any DurableActor.Type]) async throws -> ActorCluster {
    var options = ActorOptions()
    if shards != 0 { options.shards = shards }
    guard peers[id] == nil else {
      return try await ActorCluster.start(configuration, actors: types, options: options)
    }
    return try await ActorCluster.connect(
      cluster: "bench", to: peers.values.map(\.description), actors: types, options: options,
      logger: logger)
  }

  /// What `cyclades status --app` gets from this node, as JSON.
  func report() async throws -> String {
    let link = try await ReplicatedClientConfiguration(
      cluster: "bench", addresses: [peers[id]!.description]
    ).connect()
    let report = try await link.report()
    await link.close()
    return String(decoding: try JSONEncoder().encode(report), as: UTF8.self)
  }

  func start() async throws -> Perform {
    switch layer {
    case .language: return LoopbackSystem.load(keyCount: names.count).perform
    case .core: return try CallbackLoad.start(self)
    case .replica: return try await startReplica()
    case .replicated: return try await startReplicated()
    case .sharded: return try await startSharded()
    case .actors: return try await ActorLoads(self).perform
    case .indexes: return try await IndexLoads(self).perform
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

import CycladesReplicated

/// A node of either kind, so that one test covers both.
struct AppNode<State: ReplicatedState>: Sendable {
  private let replicated: Replicated<State>?
  private let sharded: Sharded<State>?

  init(_ initial: State, _ configuration: ReplicatedConfiguration, isSharded: Bool) async throws {
    replicated = isSharded ? nil : try await .start(initial, configuration)
    sharded = isSharded ? try await .start(initial, shards: 2, configuration) : nil
  }

  @discardableResult
  func propose(_ command: State.Command) async throws -> State.Output {
    if let replicated { return try await replicated.propose(command) }
    return try await sharded!.propose(command, shard: 1)
  }

  func state() async throws -> State {
    if let replicated { return try await replicated.read { $0 } }
    return try await sharded!.read(shard: 1) { $0 }
  }

  func add(_ node: NodeID, at address: String) async throws {
    try await replicated?.add(node, at: address, timeout: .seconds(60))
    try await sharded?.add(node, at: address)
  }

  func voters() async throws -> [NodeID] {
    if let replicated { return await replicated.voters() }
    let shards: [ShardStatus] = try await sharded!.status()
    return shards[1].members.sorted()
  }

  /// The fencing token of whichever `Replicated` leads.
  static func token(among nodes: [AppNode]) async -> UInt64 {
    let (tokens, found) = AsyncStream.makeStream(of: UInt64.self)
    return await withTaskGroup { group in
      for node in nodes {
        group.addTask {
          try? await node.replicated?.whileLeading { found.yield($0.value) }
        }
      }
      defer { group.cancelAll() }
      return await tokens.first { _ in true } ?? 0
    }
  }

  func lastEventPosition() async throws -> EventPosition {
    if let replicated { return try await replicated.lastEventPosition() }
    return try await sharded!.lastEventPosition(shard: 1)
  }

  func run() async throws {
    try await replicated?.run()
    try await sharded?.run()
  }

  func stop() async {
    await replicated?.stop()
    await sharded?.stop()
  }
}

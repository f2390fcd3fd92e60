// The examples of docs/apps/actor-clients.md and docs/apps/memory.md.

import CycladesActors

enum ActorClients {
  distributed actor Cart: DurableActor {
    typealias ActorSystem = ActorCluster
    var state: [String] = []

    distributed func add(_ item: String) { state.append(item) }
  }

  static func connect() async throws {
    let client = try await ActorCluster.connect(
      cluster: "carts", to: ["carts-1:17371", "carts-2:17371"], actors: [Cart.self])
    try await client.actor(Cart.self, "alice").add("tea")
    await client.stop()
  }

  static func add(requestID: String, to cluster: ActorCluster) async throws {
    try await cluster.withIdempotencyKey(requestID) {
      try await cluster.actor(Cart.self, "alice").add("tea")
    }
  }

  static func deleteGuests(of cluster: ActorCluster) async throws {
    for try await key in cluster.keys(of: Cart.self) where key.hasPrefix("guest-") {
      try await cluster.delete(Cart.self, key)
    }
  }

  static func budget(_ options: inout ActorOptions) {
    options.memoryBytesMax = 256 << 20
  }

  static func limit(_ configuration: inout ReplicatedConfiguration) {
    configuration.storedBytesMax = 2 << 30
  }

  struct Notes: ReplicatedState, Codable {
    enum Command: Codable {
      case add(String)
      case clear
    }
    var lines: [String] = []

    static func mayGrow(_ command: Command) -> Bool {
      if case .clear = command { false } else { true }
    }

    mutating func apply(_ command: Command, _ context: ApplyContext) {
      if case .add(let line) = command { lines.append(line) } else { lines = [] }
    }
  }
}

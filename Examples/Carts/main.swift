import CycladesActors

distributed actor Cart: DurableActor {
  typealias ActorSystem = ActorCluster
  static let pipelinesCalls = true  // the calls of a busy cart share commits
  var state: [String: Int] = [:]

  distributed func add(_ item: String) -> Int {
    state[item, default: 0] += 1
    return state[item, default: 0]
  }
}

// Run three instances, with the arguments 1, 2 and 3.
let node = NodeID(CommandLine.arguments.last.flatMap { UInt32($0) } ?? 1)
let configuration = ReplicatedConfiguration(
  cluster: "carts", node: node,
  peers: [1: "localhost:17371", 2: "localhost:17372", 3: "localhost:17373"],
  directory: "carts-\(node)")

let cluster = try await ActorCluster.start(configuration, actors: [Cart.self])
print("teas:", try await cluster.actor(Cart.self, "alice").add("tea"))  // once, from any node
try await cluster.run()

import CycladesActors
import Hummingbird

// Run three instances, with the arguments 1, 2 and 3. Each serves all carts:
//   curl -X POST localhost:17411/carts/alice/tea
//   curl localhost:17412/carts/alice
let number = CommandLine.arguments.last.flatMap { UInt32($0) } ?? 1
let configuration = ReplicatedConfiguration(
  cluster: "shop", node: NodeID(number),
  peers: [1: "localhost:17415", 2: "localhost:17416", 3: "localhost:17417"],
  directory: "shop-\(number)")
let cluster = try await ActorCluster.start(configuration, actors: [Cart.self])

var application = Application(
  router: routes(cluster),
  configuration: .init(address: .hostname("127.0.0.1", port: 17410 + Int(number))))
application.addServices(cluster)
try await application.runService()

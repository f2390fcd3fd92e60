import CycladesActors
import Foundation

distributed actor Cart: DurableActor {
  typealias ActorSystem = ActorCluster
  var state: [String] = []

  distributed func add(_ item: String) -> [String] {
    state.append(item)
    return state
  }
}

let environment = ProcessInfo.processInfo.environment
let words = Array(CommandLine.arguments.dropFirst())
do throws(any Error) {
  if words == ["serve"] {
    let node = try await ActorCluster.start(
      ReplicatedConfiguration(environment: environment), actors: [Cart.self],
      restoringFrom: environment["RESTORE_FROM"])
    try await node.run()
  } else if words.count == 3, words[0] == "add", let nodes = environment["NODES"] {
    let client = try await ActorCluster.connect(
      cluster: "shop", to: nodes.components(separatedBy: ","), actors: [Cart.self])
    print(try await client.actor(Cart.self, words[1]).add(words[2]))
    await client.stop()
  } else {
    print("usage: shop serve | NODES=HOST:PORT,... shop add USER ITEM")
    exit(64)
  }
} catch {
  print("error: \(error)")
  exit(1)
}

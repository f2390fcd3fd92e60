import CycladesActors
import Foundation
import Hummingbird
import ServiceLifecycle

// The environment configures an instance, as in kubernetes.yaml. To try it on one machine, run three
// with the arguments 1, 2 and 3 instead. Each serves all carts:
//   curl -X POST localhost:17411/carts/alice/tea
//   curl localhost:17412/carts/alice
//   curl -X PUT localhost:17413/emails/alice@example.com/alice
//   curl localhost:17411/largest
// http://localhost:17412/page?user=alice follows that cart.
var environment = ProcessInfo.processInfo.environment
if let number = CommandLine.arguments.last.flatMap({ UInt8($0) }) {
  let local = [
    "CYCLADES_CLUSTER": "shop", "CYCLADES_NODE": "\(number)", "CYCLADES_DATA": "shop-\(number)",
    "CYCLADES_PEERS": "1=localhost:17415,2=localhost:17416,3=localhost:17417",
    "PORT": "1741\(number)",
  ]
  environment.merge(local) { given, _ in given }
}

do {
  try await ServiceGroup(
    services: [Shop(environment: environment)], gracefulShutdownSignals: [.sigterm, .sigint],
    logger: Logger(label: "shop")
  ).run()
} catch {
  FileHandle.standardError.write(Data("error: \(error)\n".utf8))
  exit(1)
}

// Embeds the store in a Swift program and sells tickets concurrently, each exactly once.

import CycladesClient
import CycladesServer
import CycladesTransport
import FoundationEssentials
import Logging
import ServiceLifecycle

let folder = FileManager.default.temporaryDirectory.appending(path: "tickets-\(UUID())")
defer { try? FileManager.default.removeItem(at: folder) }
let logger = Logger(label: "tickets") { _ in SwiftLogNoOpLogHandler() }

// This example runs one node. A production cluster has at least three.
var configuration = StoreServerConfiguration(
  node: 1, peers: [1: try SocketAddress(parsing: "127.0.0.1:17391")], directory: folder.path)
configuration.cluster = "tickets"
// Clients are redirected to a node's host in `peers`, so the node must listen on that host.
configuration.clusterListen = try SocketAddress(parsing: "127.0.0.1:17392")
configuration.plainListen = try SocketAddress(parsing: "127.0.0.1:17393")
let server = StoreServer(configuration, logger: logger)
try server.start()

let services = ServiceGroup(services: [server], logger: logger)
let serving = Task { try await services.run() }

let client = try await StoreClient.connect(
  to: ["\(server.addresses!.cluster)"], logger: logger)
try await client.set("tickets", 300)
let buyers = (1...8).map { buyer in
  Task {
    var own = 0
    // The client retries after a failure, and the store deduplicates the retries.
    while try await client.increment("tickets", by: -1) >= 0 {
      try await client.lpush("buyer:\(buyer)", "ticket")
      own += 1
    }
    return own
  }
}
var sold = 0
for buyer in buyers { sold += try await buyer.value }
print("sold \(sold) tickets")
let before = try await client.getset("tickets", 0, as: Int.self)
let after = try await client.get("tickets", as: Int.self)
print("the counter was at \(before!), and is at \(after!)")
await client.close()

await services.triggerGracefulShutdown()
try await serving.value
print("the server has stopped")

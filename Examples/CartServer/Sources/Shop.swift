import CycladesActors
import Hummingbird
import ServiceLifecycle

/// One instance: a node of the cluster, the carts' API on `PORT`, and the operators' on `ADMIN_PORT`.
struct Shop: Service {
  let environment: [String: String]

  func run() async throws {
    let configuration = try ReplicatedConfiguration(environment: environment)
    let address = try BindAddress.hostname(
      environment["LISTEN_HOST"] ?? "127.0.0.1", port: port("PORT") ?? 8080)
    let admin = try port("ADMIN_PORT").map { BindAddress.hostname("127.0.0.1", port: $0) }

    let cluster: ActorCluster
    do {
      // A new node waits for its cluster, and SIGTERM must end that wait too.
      cluster = try await cancelWhenGracefulShutdown {
        try await ActorCluster.start(configuration, actors: [Cart.self])
      }
    } catch  where Task.isShuttingDownGracefully {
      return
    }
    if Task.isShuttingDownGracefully { return await cluster.stop() }

    // They stop in reverse order: requests finish, and then the node hands its actors over.
    var services: [any Service] = [
      cluster, Application(router: routes(cluster), configuration: .init(address: address)),
    ]
    if let admin {
      services.append(
        Application(router: adminRoutes(cluster), configuration: .init(address: admin)))
    }
    try await ServiceGroup(services: services, logger: configuration.logger).run()
  }

  private func port(_ variable: String) throws -> Int? {
    guard let value = environment[variable], !value.isEmpty else { return nil }
    if let port = UInt16(value) { return Int(port) }
    throw BadPort(description: "\(variable) is \(value.debugDescription): use a port number")
  }
}

struct BadPort: Error, CustomStringConvertible { var description: String }

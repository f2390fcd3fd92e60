import CycladesActors
import Foundation
import Synchronization

/// Stands in for a payment service: it reports each charge, and takes a while.
struct PaymentService: Sendable {
  func charge(_ order: String) async throws {
    report("charged \(order)")
    try await Task.sleep(for: .milliseconds(300))
  }
}

/// For Tests/System/Actors/deploys.py.
distributed actor Order: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = false

  distributed func pay() async throws {
    if state { return }
    try await actorSystem.dependency(PaymentService.self).charge(key)
    state = true
  }
}

/// Runs a node until its input has `stop` or `leave`.
func serveOrders(_ configuration: ReplicatedConfiguration) async throws {
  var options = ActorOptions()
  options.shards = 8
  options.dependencies[PaymentService.self] = PaymentService()
  let cluster = try await ActorCluster.start(configuration, actors: [Order.self], options: options)
  while !cluster.isReady { try await Task.sleep(for: .milliseconds(20)) }
  report("started")
  if await nextLine() == "leave" { try await cluster.leave() } else { await cluster.stop() }
}

private let isOver = Atomic(false)

/// Pays one order after another in 60 tasks, until its input has a line.
func placeOrders(at addresses: [String]) async throws {
  let client = try await ActorCluster.connect(
    cluster: "orders", to: addresses, actors: [Order.self])
  await withDiscardingTaskGroup { callers in
    for _ in 0..<60 {
      callers.addTask {
        while !isOver.load(ordering: .relaxed) {
          let key = UUID().uuidString
          do {
            try await client.actor(Order.self, key).pay()
            report("paid \(key)")
          } catch {
            report("failed \(error)")
          }
        }
      }
    }
    _ = await nextLine()
    isOver.store(true, ordering: .relaxed)
  }
  await client.stop()
}

import CycladesActors
import CycladesSupport
import CycladesTransport
import Foundation
import Testing

@testable import CycladesActorsTests

distributed actor ZonedCounter: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func next() -> Int {
    state += 1
    return state
  }
}

// It takes two minutes of CPU time under ThreadSanitizer, and shares a core with other suites.
@Suite(.timeLimit(.minutes(15))) struct ZoneTests {
  @Test func sixFoundersInThreeZonesServeEveryActorWithAnyZoneDown() async throws {
    let folder = NSTemporaryDirectory() + "cyclades-zones-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let peers = try freePorts(6).enumerated().map { "\($0 + 1)=127.0.0.1:\($1)" }
    var options = ActorOptions()
    options.shards = 8
    func start(_ index: Int) async throws -> ActorCluster {
      var configuration = try ReplicatedConfiguration(environment: [
        "CYCLADES_CLUSTER": "zones", "CYCLADES_PEERS": peers.joined(separator: ","),
        "CYCLADES_DATA": "\(folder)/\(index)", "HOSTNAME": "app-\(index)",
        "CYCLADES_ZONE": index == 5 ? "" : "zone-\(index / 2)",
      ])
      configuration.logger.logLevel = .critical
      configuration.requestTimeout = .seconds(60)
      // Under ThreadSanitizer, six nodes on one core miss the default election timeout.
      configuration.heartbeatInterval = .milliseconds(250)
      configuration.electionTimeout = .milliseconds(2_500)
      return try await .start(configuration, actors: [ZonedCounter.self], options: options)
    }
    var nodes: [ActorCluster] = []
    for index in 0..<6 { nodes.append(try await start(index)) }
    // The last node gets its zone by a call, which also waits for the moves of the others.
    try await nodes[0].update(6, zone: "zone-2", weight: 2)
    for zone in 0..<3 {
      let down = [2 * zone, 2 * zone + 1]
      for index in down { await nodes[index].stop() }
      for key in 0..<64 {
        let counter = nodes[(2 * zone + 2) % 6].actor(ZonedCounter.self, "\(key)")
        #expect(try await counter.next() == zone + 1)
      }
      for index in down { nodes[index] = try await start(index) }
    }
    for node in nodes { await node.stop() }
  }
}

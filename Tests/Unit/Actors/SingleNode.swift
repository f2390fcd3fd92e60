import CycladesActors
import Foundation
import Logging
import Testing

/// A data folder on which releases of an app run one after the other. Each leaves a snapshot.
/// None is refused for what it cannot read.
final class SingleNode {
  var options = ActorOptions()
  var commandBytesMax = 16 << 20
  /// The background check decodes every state, which a test that counts must not see.
  var awaitsReleaseCheck = false
  private let folder = NSTemporaryDirectory() + "cyclades-state-\(UUID())"

  init() {
    options.shards = 1
    options.checksRelease = false
  }
  deinit { try? FileManager.default.removeItem(atPath: folder) }

  func run<Actor: DurableActor>(_ type: Actor.Type, _ body: (Actor) async throws -> Void)
    async throws
  {
    var configuration = ReplicatedConfiguration(
      cluster: "state", node: 1, peers: [1: "127.0.0.1:0"], directory: folder)
    configuration.logger.logLevel = .critical
    configuration.commandBytesMax = commandBytesMax
    let cluster = try await ActorCluster.start(configuration, actors: [type], options: options)
    do {
      if awaitsReleaseCheck {
        try await waitUntil {
          try await cluster.status().actors?.releaseCheck?.uncheckedShards == 0
        }
      }
      try await body(cluster.actor(type, "a"))
    } catch {
      await cluster.stop()
      throw error
    }
    await cluster.stop()
  }
}

struct Abandoned: Error, Codable {}

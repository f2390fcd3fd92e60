import CycladesActors
import Foundation

/// Builds up mailboxes and set-aside messages, for Tests/System/Operating/test_apps.py.
distributed actor Backlog: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Refused: Error, Codable { var key: String }
  static let typeName = #"<b>"Back\log""#
  var state = 0

  distributed func fill(_ key: String, with count: Int) async throws {
    state += 1
    for _ in 0..<count { try await send(to: Backlog.self, key) { try await $0.hang() } }
    if count == 0 { try await send(to: Backlog.self, key) { try await $0.refuse() } }
  }

  distributed func hang() async throws { try await Task.sleep(for: .seconds(3600)) }
  distributed func refuse() throws { throw Refused(key: id.key) }
}

/// Each line of input is a JSON object with the number of messages for each key. 0 sends one that fails.
func serveBacklog(_ configuration: ReplicatedConfiguration) async throws {
  var options = ActorOptions()
  options.shards = 8
  options.methodTimeout = .seconds(3600)
  options.messageAttemptsMax = 1
  options.storedBytesMax = 1 << 20
  let cluster = try await ActorCluster.start(
    configuration, actors: [Backlog.self], options: options)
  while let line = await nextLine() {
    let counts = try JSONDecoder().decode([String: Int].self, from: Data(line.utf8))
    // Concurrent calls share their fsyncs.
    try await withThrowingTaskGroup(of: Void.self) { calls in
      for (index, (key, count)) in counts.enumerated() {
        if index >= 200 { try await calls.next() }
        calls.addTask { try await cluster.actor(Backlog.self, "sender").fill(key, with: count) }
      }
      try await calls.waitForAll()
    }
  }
  await cluster.stop()
}

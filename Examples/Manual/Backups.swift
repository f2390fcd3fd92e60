// The examples of docs/apps/backups.md.

import CycladesActors

func backUp(_ cluster: ActorCluster) async throws {
  try await cluster.backUp(to: "/backups/monday") { progress in
    print("\(progress.completedShards) of \(progress.shardCount) shards")
  }
}

func restoreCluster(_ configuration: ReplicatedConfiguration) async throws -> ActorCluster {
  var options = ActorOptions()
  options.shards = 64
  let cluster = try await ActorCluster.start(
    configuration, actors: [Room.self], options: options, restoringFrom: "/backups/monday")
  return cluster
}

func restoreLobby(in cluster: ActorCluster) async throws {
  try await cluster.restore(Room.self, "lobby", from: "/backups/monday")
}

// The examples of docs/apps/deployment.md.
import CycladesActors
import Foundation

func deploy(actors: [any DurableActor.Type]) async throws {
  let configuration = try ReplicatedConfiguration(environment: ProcessInfo.processInfo.environment)
  let cluster = try await ActorCluster.start(configuration, actors: actors)

  try await cluster.update(4, zone: "eu-west-1b", weight: 2)

  try await cluster.remove(5)
  try await cluster.remove(4)
}

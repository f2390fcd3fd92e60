// The examples of docs/apps/recovery.md and docs/apps/releases.md.

import CycladesActors

distributed actor Parcel: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var isShipped = false
    var carrier: String?  // new in version 2
  }
  var state = State()

  distributed func ship(with carrier: String) {
    state.isShipped = true
    if appVersionInForce >= 2 { state.carrier = carrier }
  }
}

func startRelease(_ configuration: ReplicatedConfiguration) async throws -> ActorCluster {
  var options = ActorOptions()
  options.appVersion = 2
  let cluster = try await ActorCluster.start(configuration, actors: [Parcel.self], options: options)
  return cluster
}

func recoverSurvivor(_ configuration: ReplicatedConfiguration) async throws -> ActorCluster {
  let report = try await ActorCluster.recover(configuration, actors: [Parcel.self], lost: [2, 3])
  print(report)
  let cluster = try await ActorCluster.start(configuration, actors: [Parcel.self])
  return cluster
}

func giveUpDamage(_ configuration: ReplicatedConfiguration) async throws {
  let report = try await ActorCluster.recover(
    configuration, actors: [Parcel.self], lost: [2, 3], discardingDamage: true)
  for damage in report.damage { print(damage.ranges, damage.lostCount, damage.suspects) }
}

import CycladesActorTesting
import CycladesActors
import Foundation

distributed actor Contact: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["greeting()"]
  struct OldState: Codable { var name: String }
  struct State: Codable { var givenName = "", familyName = "" }

  static let stateCodec = StateCodec<State>.codable().migrating(from: OldState.self) { old in
    let words = old.name.split(separator: " ", maxSplits: 1).map(String.init)
    return State(givenName: words.first ?? "", familyName: words.dropFirst().first ?? "")
  }
  var state = State()

  static let renamedMethods = ["rename(_:)": "setName(_:title:)"]

  distributed func setName(_ name: String, title: String?) {
    state.familyName = title.map { "\($0) \(name)" } ?? name
  }

  distributed func greeting() -> String { "Dear \(state.givenName)" }
}

distributed actor Gauge: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var value = 0, unit: String? }

  static let stateCodec = StateCodec<State>.codable()
    .migrating(from: Int.self, untilAppVersion: 2) {
      State(value: $0)
    } back: {
      $0.value
    }
  var state = State()

  distributed func set(_ value: Int) { state.value = value }
}

func checkContacts(options: ActorOptions) async throws {
  try await ActorCluster.checkRelease(
    actors: [Contact.self], options: options, against: "/backups/monday")
}

distributed actor OldContact: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Contact"
  var state = Contact.OldState(name: "")

  distributed func rename(_ name: String) { state.name = name }
}

func simulateFaults(seed: UInt64) throws {
  try ActorSimulation.run([Contact.self], seed: seed) { simulation in
    while simulation.now < .seconds(10) {
      // Amid faults, a call may fail.
      _ = try? await simulation.cluster.actor(Contact.self, "a").greeting()
      await simulation.sleep(for: .milliseconds(100))
    }
    await simulation.endFaults()
    print(try await simulation.cluster.actor(Contact.self, "a").greeting())
  }
}

func simulateRollout(seed: UInt64) throws {
  try ActorSimulation.run(from: .init([OldContact.self]), to: .init([Contact.self]), seed: seed) {
    simulation in
    while simulation.now < .seconds(10) {
      let cluster = simulation.cluster
      if !simulation.runsNewRelease(cluster) {
        try? await cluster.actor(OldContact.self, "a").rename("First Last")
      }
      await simulation.sleep(for: .milliseconds(100))
    }
    await simulation.endFaults()  // completes the rollout
    print(try await simulation.cluster.actor(Contact.self, "a").greeting())
  }
}

protocol Mailer: Sendable { func send(to address: String) async throws }

distributed actor Reminder: DurableActor {
  typealias ActorSystem = ActorCluster
  static let concurrentMethodsMax = 20
  var state: Date?

  distributed func remind() async throws {
    try await actorSystem.dependency((any Mailer).self).send(to: key)
    state = actorSystem.now
  }
}

func startReminders(with mailer: any Mailer) async throws -> InMemoryActors {
  var options = ActorOptions()
  options.dependencies[(any Mailer).self] = mailer
  let memory = try await InMemoryActors([Reminder.self], options: options)
  return memory
}

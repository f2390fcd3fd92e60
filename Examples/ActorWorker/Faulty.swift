import CycladesActors
import Dispatch
import Foundation

/// Crashes its process, for Tests/System/Actors/crashes.py.
distributed actor Faulty: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["node()"]
  /// Traps after the second run.
  static let share = ActorIndex<Faulty, Int>("share") { 100 / ($0 - 2) }
  static let indexes: [any AnyActorIndex] =
    ProcessInfo.processInfo.environment["INDEXED"] == nil ? [] : [share]
  var state = 0

  distributed func node() -> UInt32 { actorSystem.node.rawValue }

  distributed func run(_ steps: [String]) async throws {
    state += 1
    let rest = Array(steps.dropFirst(2))
    switch steps.first {
    case "call": try await actorSystem.actor(Faulty.self, steps[1]).run(rest)
    case "send": try await send(to: Faulty.self, steps[1]) { try await $0.run(rest) }
    case "timer": try await schedule(steps[1], after: .milliseconds(200)) { try await $0.run(rest) }
    case "sleep": try await Task.sleep(for: .seconds(5))
    case "overflow": state += .max
    case "recursion": state = depth(state)
    case "thread":
      state = await withCheckedContinuation { caller in
        DispatchQueue.global().async { caller.resume(returning: rest[0].count) }
      }
    default: break
    }
  }
}

@inline(never) private func depth(_ level: Int) -> Int {
  level < 0 ? 0 : depth(level + 1) ^ depth(level + 2)
}

/// Answers `where KEY`, `run KEY STEP…`, `find`, `list` and `discard ID`.
func answer(_ words: [String], in cluster: ActorCluster) async -> String {
  do {
    switch words[0] {
    case "where": return try await "\(cluster.actor(Faulty.self, words[1]).node())"
    case "find":
      return try await cluster.keys(orderedBy: Faulty.share).reduce("found") { "\($0) \($1)" }
    case "list":
      return try await cluster.setAsideMessages().map(\.description).joined(separator: ";")
    case "discard": return try await "\(cluster.discardMessage(words[1]))"
    default:
      try await cluster.actor(Faulty.self, words[1]).run(Array(words[2...]))
      return "done"
    }
  } catch {
    return "\((error as? ActorError)?.code.description ?? "error") \(error)"
  }
}

import CycladesActors
import Foundation

/// A state that soon leaves the memory, for Tests/System/Operating/test_actor_storage.py.
distributed actor Document: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["check()"]
  var state = ""

  private var text: String { String(repeating: key + " ", count: 8000 / (key.utf8.count + 1)) }

  distributed func write() { state = text }
  distributed func check() -> String { state.isEmpty ? "absent" : state == text ? "done" : "wrong" }
}

/// Each line of input is `write`, `check` or `delete` with a range of keys. Its answer counts the outcomes.
func serveDocuments(_ configuration: ReplicatedConfiguration) async throws {
  var options = ActorOptions()
  options.shards = 4
  options.memoryBytesMax = 16 << 20
  options.callTimeout = .seconds(100)
  let cluster = try await ActorCluster.start(
    configuration, actors: [Document.self], options: options)
  while let words = await nextLine()?.split(separator: " ") {
    let keys = Int(words[1])!..<Int(words[2])!
    let counts = await withTaskGroup(of: String.self) { calls in
      var counts: [String: Int] = [:]
      for key in keys {
        if key - keys.lowerBound >= 64, let outcome = await calls.next() {
          counts[outcome, default: 0] += 1
        }
        calls.addTask { await outcome(of: words[0], on: "\(key)", in: cluster) }
      }
      return await calls.reduce(into: counts) { $0[$1, default: 0] += 1 }
    }
    report("answer " + String(decoding: try JSONEncoder().encode(counts), as: UTF8.self))
  }
  await cluster.stop()
}

private func outcome(of verb: Substring, on key: String, in cluster: ActorCluster) async -> String {
  do {
    switch verb {
    case "write": try await cluster.actor(Document.self, key).write()
    case "delete": try await cluster.delete(Document.self, key)
    default: return try await cluster.actor(Document.self, key).check()
    }
    return "done"
  } catch let error as ActorError {
    return "\(error.code) \(error.outcome)"
  } catch {
    return "\(error)"
  }
}

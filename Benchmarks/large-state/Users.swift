import CycladesReplicated

/// About 200 bytes with its key.
struct User: Codable {
  var name: String
  var biography: String
  var visits = 0
}

protocol UserTable: Codable, Sendable {
  init()
  subscript(key: String) -> User? { get set }
}

extension [String: User]: UserTable {}
extension TreeDictionary<String, User>: UserTable {}

extension Replicated {
  var leader: NodeID? { get async { await leaders.first { _ in true } ?? nil } }
}

/// A large state with plain `Codable`.
struct Users<Table: UserTable>: ReplicatedState, Codable {
  enum Command: Codable {
    case add(Range<Int>)
    case visit(Int)
  }

  var users = Table()

  mutating func apply(_ command: Command, _ context: ApplyContext) {
    switch command {
    case .add(let ids):
      for id in ids {
        users["user:\(id)"] = User(
          name: "name \(id)", biography: String(repeating: "x", count: 146))
      }
    case .visit(let id): users["user:\(id)"]?.visits += 1
    }
  }

  /// Answers these lines:
  ///
  /// - `fill COUNT` adds users.
  /// - `write COUNT` begins to change one of them after another, with pauses of 1 ms.
  /// - `watch` begins to hold each element of `throwingStates` for 100 ms.
  /// - `snapshot` takes one.
  /// - `end` stops writing and watching, and gives the longest write in seconds.
  /// - `term` gives the leader's fencing token.
  @MainActor static func serve(_ configuration: ReplicatedConfiguration) async throws {
    let replica = try await Replicated.start(Self(), configuration)
    var (writer, watcher): (Task<Duration, any Error>?, Task<Void, any Error>?)
    try await answerLines { verb, count in
      switch verb {
      case "fill":
        for first in stride(from: 0, to: count, by: 1000) {
          try await replica.propose(.add(first..<min(first + 1000, count)))
        }
      case "write": writer = Task.detached { try await write(to: replica, userCount: count) }
      case "watch":
        watcher = Task.detached {
          for try await state in replica.throwingStates {
            try? await Task.sleep(for: .milliseconds(100))
            withExtendedLifetime(state) {}
          }
        }
      case "snapshot": try await replica.takeSnapshot()
      case "end":
        watcher?.cancel()
        writer?.cancel()
        return try await (writer?.value ?? .zero) / .seconds(1)
      case "term": return try await replica.whileLeading { $0 }
      default: return await replica.leader ?? 0
      }
      return 0
    }
  }

  private static func write(to replica: Replicated<Self>, userCount: Int) async throws -> Duration {
    var longest = Duration.zero
    repeat {
      let start = ContinuousClock.now
      do { try await replica.propose(.visit(.random(in: 0..<userCount))) } catch {
        if !Task.isCancelled { throw error }
      }
      longest = max(longest, start.duration(to: .now))
    } while (try? await Task.sleep(for: .milliseconds(1))) != nil
    return longest
  }
}

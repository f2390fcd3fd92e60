import CycladesActors
import Foundation
import Synchronization

distributed actor Plain: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["score()"]
  var state = 0

  distributed func set(_ score: Int) { state = score }
  distributed func score() -> Int { state }
}

distributed actor Ranked: DurableActor {
  typealias ActorSystem = ActorCluster
  static let score = ActorIndex<Ranked, Int>("score") { $0 }
  static let indexes: [any AnyActorIndex] = [score]
  var state = 0

  distributed func set(_ score: Int) { state = score }
}

/// The callers of suite/queries_part.py.
final class QueryDriver: Sendable {
  private let cluster: ActorCluster
  private let archiver = Mutex<Task<Void, any Error>?>(nil)
  /// What each watcher has last seen.
  private let seen = Mutex<[Int]>([])

  init(_ cluster: ActorCluster) { self.cluster = cluster }

  /// False for a request of another driver.
  func perform(_ words: [String]) async throws -> Bool {
    let numbers = words.compactMap { Int($0) }
    switch words.first {
    case "rank":
      try await forEach(below: numbers[0]) { [self] in try await ranked($0).set(Self.score(of: $0))
      }
    case "lookup": try await lookUp(numbers[0], among: numbers[1])
    case "plain":
      try await forEach(below: numbers[0]) { [self] _ in
        try await plain(.random(in: 0..<numbers[1])).set(.random(in: 1..<1 << 30))
      }
    case "ranked":
      try await forEach(below: numbers[0]) { [self] _ in
        try await ranked(.random(in: 0..<numbers[1])).set(.random(in: 1..<1 << 30))
      }
    case "archive":
      archiver.withLock { $0 = Task { try await cluster.archive(to: words[1]) } }
      try await wait { (try? await ActorCluster.checkArchive(words[1])) != nil }
    case "unarchive":
      let task = archiver.withLock { $0.take() }
      task?.cancel()
      try await task?.value
    case "watch": try await watch(numbers[0])
    case "publish":
      try await forEach(below: seen.withLock(\.count)) { [self] in
        try await plain($0).set(-numbers[0])
      }
      try await wait { seen.withLock { $0.allSatisfy { $0 == -numbers[0] } } }
    default: return false
    }
    return true
  }

  private func plain(_ key: Int) -> Plain { cluster.actor(Plain.self, "\(key)") }
  private func ranked(_ key: Int) -> Ranked { cluster.actor(Ranked.self, "\(key)") }

  /// Distinct, and in another order than the keys.
  private static func score(of key: Int) -> Int { key * 1_000_003 % (1 << 31) + 1 }

  private func wait(until isDone: () async -> Bool) async throws {
    while await !isDone() { try await Task.sleep(for: .milliseconds(10)) }
  }

  private func lookUp(_ count: Int, among actorCount: Int) async throws {
    try await forEach(below: count, callers: 16) { [self] _ in
      let key = Int.random(in: 0..<actorCount)
      let found = try await cluster.keys(where: Ranked.score, is: Self.score(of: key))
        .reduce(into: []) { $0.append($1) }
      if found != ["\(key)"] { throw Failure("the lookup of \(key) has found \(found)") }
    }
  }

  private func watch(_ count: Int) async throws {
    seen.withLock { $0 = Array(repeating: .min, count: count) }
    for key in 0..<count {
      _ = Task { [self] in
        for try await score in cluster.watch(Plain.self, "\(key)", { try await $0.score() }) {
          seen.withLock { $0[key] = score }
        }
      }
    }
    try await wait { seen.withLock { !$0.contains(.min) } }
  }
}

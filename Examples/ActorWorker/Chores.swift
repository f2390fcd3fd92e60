import CycladesActors
import Foundation

/// An entry of a queue that is ordered by an index, for Tests/System/Actors/year.py.
distributed actor Chore: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var due: Int?, attachment = Data() }
  static let due = ActorIndex<Chore, Int>("due") { $0.due }
  static let indexes = [due]
  static let readOnlyMethods = ["read()"]
  var state = State()

  distributed func save(_ new: State) { state = new }
  distributed func read() -> Int { state.due ?? 0 }
}

/// Answers each line of input with JSON:
///
///     save FIRST END DUE BYTES, read FIRST END, delete FIRST END     the outcome for each key
///     next                                                           the key that is due first
///     make ARCHIVE FOLDER                                            makes a backup of the latest time
func serveChores(_ configuration: ReplicatedConfiguration) async throws {
  var options = ActorOptions()
  if ProcessInfo.processInfo.environment["DEFAULT_OPTIONS"] == nil {
    options.shards = 4
    options.memoryBytesMax = 16 << 20
  }
  let cluster = try await ActorCluster.start(configuration, actors: [Chore.self], options: options)
  while let words = await nextLine()?.split(separator: " ").map(String.init) {
    let outcomes: [String]
    switch words[0] {
    case "next":
      outcomes = try await cluster.keys(orderedBy: Chore.due).page(limit: 1).entries.map(\.key)
    case "make":
      outcomes = ["\(try await ActorCluster.makeBackup(from: words[1], at: nil, to: words[2]))"]
    default: outcomes = await call(words, in: cluster)
    }
    report("answer " + String(decoding: try JSONEncoder().encode(outcomes), as: UTF8.self))
  }
  await cluster.stop()
}

private func call(_ words: [String], in cluster: ActorCluster) async -> [String] {
  let numbers = words.compactMap { Int($0) }
  @Sendable func outcome(of key: Int) async -> String {
    let chore = cluster.actor(Chore.self, "\(key)")
    do {
      switch words[0] {
      case "save": try await chore.save(.init(due: numbers[2], attachment: Data(count: numbers[3])))
      case "delete": try await cluster.delete(Chore.self, chore.key)
      default: return "\(try await chore.read())"
      }
      return "done"
    } catch {
      return (error as? ActorError).map { "\($0.code) \($0.outcome)" } ?? "\(error)"
    }
  }
  return await withTaskGroup(of: (key: Int, outcome: String).self) { calls in
    var all: [(key: Int, outcome: String)] = []
    for key in numbers[0]..<numbers[1] {
      if key - numbers[0] >= 32, let ended = await calls.next() { all.append(ended) }
      calls.addTask { (key, await outcome(of: key)) }
    }
    return await calls.reduce(into: all) { $0.append($1) }.sorted(by: <).map(\.outcome)
  }
}

import CycladesActors
import Foundation
import Synchronization

struct Failure: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }
}

distributed actor Customer: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["orders()"]
  static let pipelinesCalls = true
  struct State: Codable {
    var profile = ""
    var orders = 0
  }
  var state = State()

  private var profile: String {
    let word = String(repeating: "0", count: max(0, 10 - key.utf8.count)) + key
    return String(repeating: word, count: 100)
  }

  distributed func create() { state.profile = profile }

  distributed func order() -> Int {
    state.orders += 1
    return state.orders
  }

  /// -1 if the profile is not this actor's.
  distributed func orders() -> Int { state.profile == profile ? state.orders : -1 }
}

func forEach(
  below end: Int, callers: Int = 512, _ body: @escaping @Sendable (Int) async throws -> Void
)
  async throws
{
  try await withThrowingDiscardingTaskGroup { group in
    for first in 0..<callers {
      group.addTask {
        for number in stride(from: first, to: end, by: callers) { try await body(number) }
      }
    }
  }
}

/// The callers of one node, which know what each actor must hold.
final class Driver: Sendable {
  private let cluster: ActorCluster
  /// By key, the acknowledged orders.
  private let orders = Mutex<[Int32]>([])
  /// The callers that run in the background.
  private let load = Mutex<Task<[String: Double], any Error>?>(nil)
  private let isEnding = Atomic(false)

  init(_ cluster: ActorCluster) { self.cluster = cluster }

  private var count: Int { orders.withLock { $0.count } }
  private func customer(_ key: Int) -> Customer { cluster.actor(Customer.self, "\(key)") }

  func answer(_ words: [String]) async throws -> [String: Double] {
    let numbers = words.compactMap { Int($0) }
    switch words.first {
    case "fill":
      orders.withLock { $0 = Array(repeating: 0, count: numbers[0]) }
      try await forEach(below: count) { try await self.customer($0).create() }
    case "write": try await forEach(below: numbers[0]) { try await self.order(self.scattered($0)) }
    case "read":
      try await forEach(below: numbers[0]) { try await self.check(self.scattered(numbers[1] + $0)) }
    case "keyed":
      try await forEach(below: numbers[0]) { [self] in try await order($0 % count, as: UUID()) }
    case "zipf": return try await zipf(callers: numbers[0], seconds: numbers[1])
    case "begin-zipf":
      load.withLock { $0 = Task { try await zipf(callers: numbers[0], seconds: 86400) } }
    case "end-zipf":
      let task = load.withLock { $0.take() }
      isEnding.store(true, ordering: .relaxed)
      defer { isEnding.store(false, ordering: .relaxed) }
      return try await task?.value ?? [:]
    case "audit": try await audit()
    case "backup": try await cluster.backUp(to: words[1])
    case "save":
      var saved = Data()
      for number in orders.withLock({ $0 }) { saved += "\(number) ".utf8 }
      try saved.write(to: URL(filePath: words[1]))
    case "load":
      let saved = try Data(contentsOf: URL(filePath: words[1]))
      var number: Int32 = 0
      orders.withLock { all in
        for byte in saved {
          guard byte != UInt8(ascii: " ") else {
            all.append(exchange(&number, with: 0))
            continue
          }
          number = 10 * number + Int32(byte - UInt8(ascii: "0"))
        }
      }
    case "ready": while !cluster.isReady { try await Task.sleep(for: .milliseconds(10)) }
    case "status": return try await status()
    case "stop": await cluster.stop()
    default: throw Failure("\(words) is not a request")
    }
    return [:]
  }

  /// Visits every key once in `count` steps, in an order that no cache profits from.
  private func scattered(_ step: Int) -> Int { step * 1_000_003 % count }

  private func order(_ key: Int) async throws {
    _ = try await customer(key).order()
    orders.withLock { $0[key] += 1 }
  }

  private func order(_ key: Int, as id: UUID) async throws {
    try await cluster.withIdempotencyKey(id.uuidString) { try await order(key) }
  }

  private func check(_ key: Int) async throws {
    let (found, expected) = (try await customer(key).orders(), orders.withLock { Int($0[key]) })
    if found != expected { throw Failure("actor \(key) has \(found) orders, not \(expected)") }
  }

  /// Lists all keys, and reads every seventh actor and the most popular ones.
  private func audit() async throws {
    var (listed, sum) = (0, 0)
    for try await key in cluster.keys(of: Customer.self) {
      listed += 1
      sum += Int(key) ?? -1
    }
    guard listed == count, sum == count * (count - 1) / 2 else {
      throw Failure("\(listed) keys are listed, and they are not the \(count) that were stored")
    }
    try await forEach(below: count / 7) { try await self.check(7 * $0) }
    try await forEach(below: min(count, 10_000)) { try await self.check(self.scattered($0)) }
  }

  /// The rank of a key is distributed as 1 / rank.
  private func zipf(callers: Int, seconds: Int) async throws -> [String: Double] {
    let (end, range) = (ContinuousClock.now + .seconds(seconds), log(Double(count)))
    let latencies = try await withThrowingTaskGroup(of: [Duration].self) { group in
      for _ in 0..<callers {
        group.addTask {
          var own: [Duration] = []
          while case let start = ContinuousClock.now, start < end,
            !self.isEnding.load(ordering: .relaxed)
          {
            try await self.order(self.scattered(Int(exp(range * .random(in: 0..<1)))))
            own.append(.now - start)
          }
          return own
        }
      }
      return try await group.reduce([], +).sorted()
    }
    let p99 = latencies[latencies.count * 99 / 100] / .microseconds(1)
    return ["operations": Double(latencies.count), "p99": p99]
  }

  private func status() async throws -> [String: Double] {
    let status = try await cluster.status()
    guard let actors = status.actors, let storage = actors.storage else {
      throw Failure("no shard has answered")
    }
    return [
      "actors": actors.countByType.values.reduce(0, +), "stored": actors.storedBytes,
      "buffer": storage.bufferBytes, "index": storage.indexBytes, "disk": storage.diskBytes,
      "runs": storage.runCount, "reads": storage.coldReads, "written": storage.writtenBytes,
      "unchecked": actors.releaseCheck?.uncheckedShards ?? 0,
      "leader": Int(status.shards[0].leader ?? 0),
    ].mapValues(Double.init)
  }
}

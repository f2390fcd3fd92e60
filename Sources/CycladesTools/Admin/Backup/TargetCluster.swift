import CycladesClient
import CycladesStatus
import CycladesStore
import CycladesTransport
import Glibc
import Logging
import Synchronization

/// The cluster that a restore or an import writes into.
struct TargetCluster {
  let client: StoreClient
  /// The plain port of the contacted node, which serves all shards.
  private let address: SocketAddress
  private let begun = Tally()

  /// The number of keys written or in flight.
  private final class Tally: Sendable {
    let count = Atomic(0)
  }

  private init(client: StoreClient, address: SocketAddress) {
    (self.client, self.address) = (client, address)
  }

  /// Connects for the duration of `use`. With `requiringEmpty`, refuses a cluster that has keys. An
  /// interrupt exits the process and reports how much was written.
  static func with<Value>(
    _ connect: String, requiringEmpty: Bool = true, _ use: (TargetCluster) async throws -> Value
  ) async throws -> Value {
    let logger = Logger(label: "restore") { _ in SwiftLogNoOpLogHandler() }
    let report = try await StatusReport.fetch(from: try parsed(connect, "connect"))
    guard let address = report.nodes.first(where: { $0.id == report.node })?.plainAddress else {
      throw CommandFailure(
        "node \(report.node) does not report the address of its plain port. Try --connect "
          + "with another node")
    }
    let servers = report.nodes.compactMap(\.clusterAddress)
    var configuration = StoreClientConfiguration()
    (configuration.user, configuration.password) = (environmentUser, environmentPassword)
    configuration.tls = try environmentTLS()
    let client = try await StoreClient.connect(
      to: servers.isEmpty ? [connect] : servers, configuration: configuration, logger: logger)
    let cluster = TargetCluster(client: client, address: try SocketAddress(parsing: address))
    let result: Result<Value, any Error>
    do {
      if requiringEmpty { try await cluster.requireEmpty() }
      cluster.explainInterruption(isNew: requiringEmpty)
      result = .success(try await use(cluster))
    } catch {
      result = .failure(error)
    }
    await client.close()
    return try result.get()
  }

  /// Opens a connection on which commands take effect in order, across shards.
  func dialogue() async throws -> ServerDialogue {
    try await ServerDialogue.begin(with: address, on: client.executor, timeout: .seconds(5))
  }

  /// Writes batches of keys concurrently until `next` has no more; returns the number of keys.
  ///
  /// - Parameter next: Returns the next batch, which must share no key with an earlier one; `nil`
  ///   at the end.
  func write(_ next: () async throws -> KeyBatch?) async throws -> Int {
    try await withThrowingTaskGroup(of: Void.self) { group in
      var (keyCount, open) = (0, 0)
      while let batch = try await next() {
        if open == 8 {
          try await group.next()
          open -= 1
        }
        begun.count.add(batch.keyCount, ordering: .relaxed)
        group.addTask { [client] in try await batch.write(through: client) }
        open += 1
        keyCount += batch.keyCount
      }
      try await group.waitForAll()
      return keyCount
    }
  }

  private func explainInterruption(isNew: Bool) {
    onInterruption { [begun] number in
      let count = begun.count.load(ordering: .relaxed)
      let advice =
        isNew
        ? "Remove them with FLUSHALL before you try again"
        : "Run the same command again to overwrite them"
      let rest =
        count == 0
        ? "nothing was written"
        : "up to \(count.grouped) keys were written and remain in the cluster. \(advice)"
      writeAll("\ncyclades: interrupted; \(rest)\n", to: STDERR_FILENO)
      _exit(128 + number)
    }
  }

  /// Uses DBSIZE, a linearizable read. INFO reports what one replica has applied, which may include
  /// keys that were just deleted.
  private func requireEmpty() async throws {
    var dialogue = try await dialogue()
    for database in 0..<KeyName.databaseCount {
      _ = try await dialogue.ask(["SELECT", String(database)], within: .seconds(30))
      let reply = try await dialogue.ask(["DBSIZE"], within: .seconds(30))
      guard let count = reply.integer else {
        throw CommandFailure("unexpected reply to DBSIZE from the cluster: \(reply)")
      }
      guard count == 0 else {
        throw CommandFailure(
          "the target cluster is not empty: database \(database) has \(count) keys. Use a new "
            + "cluster, or delete all keys with FLUSHALL")
      }
    }
  }
}

/// A key that could not be written.
struct KeyRefused: Error, CustomStringConvertible {
  let key: [UInt8]
  let cause: any Error

  var description: String {
    "cannot write key '\(String(decoding: KeyName.own(key).prefix(128), as: UTF8.self))' of "
      + "database \(KeyName.database(of: key)): \(cause)"
  }
}

/// Keys that are written concurrently; the commands of each key run in order.
struct KeyBatch {
  /// Bounded because a batch shares one timeout and is held in memory.
  private static let (keysMax, bytesMax) = (512, 4 << 20)

  /// Keys created by a single command.
  private var short: [(key: [UInt8], command: StoreCommand)] = []
  /// Keys created by a sequence of transactions.
  private var long: [(key: [UInt8], steps: [[StoreCommand]])] = []
  private var byteCount = 0

  /// The keys' databases, and when each key that has a TTL may expire first.
  private(set) var databases: Set<Int> = []
  private(set) var deadlines: [UInt64] = []

  var keyCount: Int { short.count + long.count }
  var isFull: Bool { keyCount >= Self.keysMax || byteCount >= Self.bytesMax }

  /// Adds a key, given as the commands that create it.
  mutating func add(_ commands: [[[UInt8]]]) {
    var (steps, stepBytes) = ([[StoreCommand]](), Int.max)
    for words in commands {
      let size = words.reduce(0) { $0 + $1.count }
      byteCount += size
      let command = StoreCommand(
        String(decoding: words[0], as: UTF8.self), arguments: Array(words.dropFirst()))
      if steps.isEmpty || stepBytes + size > 1 << 20 || steps[steps.count - 1].count == 256 {
        steps.append([])
        stepBytes = 0
      }
      steps[steps.count - 1].append(command)
      stepBytes += size
    }
    let key = commands[0][1]
    databases.insert(KeyName.database(of: key))
    if let deadline = KeyCommands.earliestExpiry(commands) { deadlines.append(deadline) }
    if commands.count == 1 { short.append((key, steps[0][0])) } else { long.append((key, steps)) }
  }

  /// Returns when all keys are on a quorum.
  fileprivate func write(through client: StoreClient) async throws {
    try await withThrowingTaskGroup { group in
      for (key, steps) in long {
        group.addTask {
          do {
            for step in steps {
              for case .error(let error) in try await client.transaction(step) { throw error }
            }
          } catch {
            throw KeyRefused(key: key, cause: error)
          }
        }
      }
      for ((key, _), result) in zip(short, await client.sendInSteps(short.map(\.command))) {
        if case .failure(let error) = result { throw KeyRefused(key: key, cause: error) }
      }
      try await group.waitForAll()
    }
  }
}

// Prints the allocations per command of the Swift API's fast paths, in all threads of the process.
//
//   count-allocations FOLDER FIRST-OF-THREE-PORTS STORE-ADDRESS

import CountAllocations
import CycladesClient
import CycladesReplicated
import CycladesReplication
import CycladesTransport
import FastCodableMacro

@FastCodable struct Total: ReplicatedState {
  @FastCodable enum Command { case add(Int, note: String) }

  var sum = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    if case .add(let amount, _) = command { sum += amount }
    return sum
  }
}

struct Echo: StateMachine {
  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(command)
  }
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  func snapshot() -> any SnapshotSource { WholeSnapshot([]) }
  func restore(_ part: RawSpan) {}
}

/// Counts while 1,024 commands are in flight. `call` runs `size` of them.
///
/// A call that a busy machine delays allocates to become cancellable, so the lowest of several counts
/// is that of the fast path.
func count(
  _ name: String, on executor: (any TaskExecutor)?, size: Int = 1,
  _ call: @escaping @Sendable () async throws -> Void
) async throws {
  let (inFlight, rounds) = (1024, 50)
  var lowest = Double.infinity
  for _ in 0..<16 {
    let before = allocations_counted()
    try await withThrowingDiscardingTaskGroup { group in
      for _ in 0..<inFlight / size {
        group.addTask(executorPreference: executor) { for _ in 0..<rounds { try await call() } }
      }
    }
    lowest = min(lowest, Double(allocations_counted() - before) / Double(inFlight * rounds))
  }
  print(lowest, name)
}

func run(folder: String, port: UInt16, store: String) async throws {
  func configuration(_ port: UInt16) -> ReplicatedConfiguration {
    var configuration = ReplicatedConfiguration(
      cluster: "count", node: 1, peers: [1: "127.0.0.1:\(port)"], directory: "\(folder)/\(port)")
    configuration.logger.logLevel = .error
    return configuration
  }
  let (bytes, command) = ([UInt8](repeating: 1, count: 64), Total.Command.add(1, note: "short"))
  let plain = ReplicaConfiguration(
    cluster: "count", node: 1, peers: [1: .loopback(port: port)], directory: "\(folder)/bytes")
  let replica = try await Replica.start(plain, logger: configuration(port).logger) { Echo() }
  try await count("Replica.propose", on: replica.executor) { _ = try await replica.propose(bytes) }
  try await count("Replica.propose(_:decode:)", on: replica.executor) {
    _ = try await replica.propose(bytes) { $0.byteCount }
  }
  let total = try await Replicated.start(Total(), configuration(port + 1))
  try await count("Replicated.propose", on: total.executor) { try await total.propose(command) }
  try await count("Replicated.read", on: total.executor) { _ = try await total.read { $0.sum } }
  try await count("Replicated.propose(contentsOf:)", on: nil, size: 64) {
    _ = try await total.propose(contentsOf: repeatElement(command, count: 64))
  }
  let shards = try await Sharded.start(Total(), shards: 4, configuration(port + 2))
  try await count("Sharded.propose", on: shards.executor) {
    try await shards.propose(command, key: "key")
  }
  let client = try await StoreClient.connect(to: [store])
  try await count("StoreClient.set", on: client.executor) { try await client.set("key", bytes) }
  try await count("StoreClient.get", on: client.executor) { _ = try await client.get("key") }
  try await count("StoreClient.pipeline", on: nil, size: 64) {
    _ = await client.pipeline(contentsOf: (0..<64).map { _ in .set("key", bytes) })
  }
}

let arguments = CommandLine.arguments
try await run(folder: arguments[1], port: UInt16(arguments[2])!, store: arguments[3])

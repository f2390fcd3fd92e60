// paxos-tasks: one replica of a group of three, with an app's tasks in the same process, for
// bench-paxos.
//
//   paxos-tasks KIND ID FOLDER PEER-PORTS TASKS
//
// KIND is `value` (64 bytes through Replica.propose), `bytes` (three fields, encoded by hand),
// `typed` (the same fields through Replicated.propose and Codable) or `codec` (with a hand-written
// codec instead). For each line of its input, which is a number of commands, it prints a line: the
// commands per second if it leads, and 0 otherwise.

import CycladesPaxos
import CycladesReplicated
import CycladesReplication
import CycladesTransport
import Glibc
import Logging

func transfer(_ number: Int) -> Transfer {
  Transfer(from: number & 1 == 0 ? "alice" : "bob", to: "carol", amount: number)
}

/// A running replica.
struct Subject {
  /// Proposes a number of commands, one at a time.
  let propose: @Sendable (Int) async throws -> Void
  let leads: () async -> Bool
  let stop: () async -> Void

  static func start(_ kind: String, node: NodeID, folder: String, ports: [UInt16]) async throws
    -> Subject
  {
    var logger = Logger(label: "paxos-tasks", factory: StreamLogHandler.standardError(label:))
    logger.logLevel = .warning
    let peers = Dictionary(
      uniqueKeysWithValues: ports.enumerated().map {
        (NodeID(UInt32($0.offset + 1)), SocketAddress.loopback(port: $0.element))
      })
    func typed<State: ReplicatedState>(_ state: State) async throws -> Subject
    where State.Command == Transfer {
      var configuration = ReplicatedConfiguration(
        cluster: "bench", node: node, peers: peers.mapValues(\.description), directory: folder)
      configuration.logger = logger
      let replica = try await Replicated.start(state, configuration)
      return Subject(
        propose: { for number in 0..<$0 { try await replica.propose(transfer(number)) } },
        leads: { await replica.leaders.first { _ in true } == node }, stop: replica.stop)
    }
    if kind == "typed" { return try await typed(Accounts()) }
    if kind == "codec" { return try await typed(AccountsWithCodec()) }
    let configuration = ReplicaConfiguration(
      cluster: "bench", node: node, peers: peers, directory: folder)
    let isValue = kind == "value"
    let replica = try await Replica.start(configuration, logger: logger) {
      if isValue { return LastValue() }
      return AccountsInBytes()
    }
    return Subject(
      propose: { count in
        let value = [UInt8](repeating: 0x76, count: 64)
        for number in 0..<count {
          _ = try await replica.propose(isValue ? value : transfer(number).bytes)
        }
      }, leads: { await replica.status()?.role == .leader }, stop: replica.stop)
  }

  /// Commands per second, while each task proposes its share of `count`, one at a time.
  func measure(count: Int, tasks: Int) async throws -> Double {
    let share = max(1, count / tasks)
    let elapsed = try await ContinuousClock().measure {
      try await withThrowingDiscardingTaskGroup { group in
        for _ in 0..<tasks {
          group.addTask { [propose] in try await propose(share) }
        }
      }
    }
    return Double(share * tasks) / (elapsed / .seconds(1))
  }
}

@main
struct PaxosTasks {
  static func main() async throws {
    let arguments = CommandLine.arguments
    guard arguments.count == 6, ["value", "bytes", "typed", "codec"].contains(arguments[1]),
      let id = UInt32(arguments[2]), let tasks = Int(arguments[5]), tasks > 0
    else {
      print("usage: see the head of Tasks.swift")
      exit(64)
    }
    let subject = try await Subject.start(
      arguments[1], node: NodeID(id), folder: arguments[3],
      ports: arguments[4].split(separator: ",").compactMap { UInt16($0) })
    while let count = readLine().flatMap({ Int($0) }) {
      let rate = await subject.leads() ? try await subject.measure(count: count, tasks: tasks) : 0
      print(rate)
      fflush(nil)
    }
    await subject.stop()
  }
}

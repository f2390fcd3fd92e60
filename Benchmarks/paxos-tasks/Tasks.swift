// paxos-tasks: one replica of a group of three, with an app's load in the same process.
//
//   paxos-tasks callbacks|bytes|macro|codable|dictionary|tree ID FOLDER PEER-PORTS
//
// Each line of its input has a path and a count, and is answered with the count per second. The line
// `leader` is answered with the leader's ID, or 0. The last two kinds are those of LargeState.swift.

import CycladesPaxos
import CycladesReplicated
import CycladesReplication
import CycladesTransport
import Glibc
import Logging

let (inFlight, batchSize) = (4096, 16)

/// How commands reach a replica.
enum Path: String {
  case callbacks, reactor, batches, tasks, reads

  /// Runs `count` commands. `body` makes a number of calls, one at a time.
  func run(
    _ count: Int, _ executor: any TaskExecutor,
    _ body: @escaping @Sendable (Int) async throws -> Void
  ) async throws {
    try await withThrowingDiscardingTaskGroup { group in
      for _ in 0..<inFlight / (self == .batches ? batchSize : 1) {
        group.addTask(executorPreference: self == .reactor ? executor : nil) {
          try await body(count / inFlight)
        }
      }
    }
  }
}

/// A running replica.
struct Subject {
  let run: @Sendable (Path, _ count: Int) async throws -> Void
  let leader: @Sendable () async throws -> NodeID?

  static func bytes(_ replica: Replica) -> Subject {
    Subject { path, count in
      switch path {
      case .reads:
        try await path.run(count, replica.executor) { calls in
          let query = Array("bob".utf8)
          for _ in 0..<calls { _ = try await replica.read(query, from: .here) }
        }
      case .batches:
        try await path.run(count, replica.executor) { calls in
          for number in 0..<calls {
            var batch = ProposalBatch(expecting: batchSize)
            for offset in 0..<batchSize {
              BytesBank.withTransfer(number + offset) { batch.append($0) }
            }
            for result in try await replica.propose(contentsOf: batch, decode: amount) {
              _ = try result.get()
            }
          }
        }
      default:
        try await path.run(count, replica.executor) { calls in
          for number in 0..<calls {
            _ = try await replica.propose(BytesBank.transfer(number), decode: amount)
          }
        }
      }
    } leader: {
      await replica.status()?.leader
    }
  }

  private static func amount(in reply: RawSpan) -> Int { reply.littleEndianInteger()! }

  static func typed<State: Bank>(_ replica: Replicated<State>) -> Subject {
    Subject { path, count in
      switch path {
      case .reads:
        try await path.run(count, replica.executor) { calls in
          for _ in 0..<calls { _ = try await replica.read { $0.accounts["bob"] } }
        }
      case .batches:
        try await path.run(count, replica.executor) { calls in
          for number in 0..<calls {
            let commands = (0..<batchSize).lazy.map { State.transfer(number + $0) }
            for result in try await replica.propose(contentsOf: commands) { _ = try result.get() }
          }
        }
      default:
        try await path.run(count, replica.executor) { calls in
          for number in 0..<calls { try await replica.propose(State.transfer(number)) }
        }
      }
    } leader: {
      await replica.leader
    }
  }
}

extension Replicated {
  var leader: NodeID? { get async { await leaders.first { _ in true } ?? nil } }
}

/// Answers each line of the input, until it ends.
@MainActor func answerLines(_ answer: (_ verb: String, _ count: Int) async throws -> Any)
  async rethrows
{
  while let words = readLine()?.split(separator: " ") {
    print(try await answer(String(words[0]), Int(words.last!) ?? 0))
    fflush(nil)
  }
}

@main
struct PaxosTasks {
  static func main() async throws {
    let arguments = CommandLine.arguments
    guard arguments.count == 5, let id = UInt32(arguments[2]) else {
      print("usage: see the head of Tasks.swift")
      exit(64)
    }
    var logger = Logger(label: "paxos-tasks", factory: StreamLogHandler.standardError(label:))
    logger.logLevel = .warning
    let ports = arguments[4].split(separator: ",").compactMap { UInt16($0) }
    let peers = Dictionary(
      uniqueKeysWithValues: zip(1..., ports).map { (NodeID($0), SocketAddress.loopback(port: $1)) })
    let plain = ReplicaConfiguration(
      cluster: "bench", node: NodeID(id), peers: peers, directory: arguments[3])
    var typed = ReplicatedConfiguration(
      cluster: "bench", node: plain.node, peers: peers.mapValues(\.description),
      directory: plain.directory)
    typed.logger = logger
    let subject: Subject
    switch arguments[1] {
    case "dictionary": return try await Users<[String: User]>.serve(typed)
    case "tree": return try await Users<TreeDictionary<String, User>>.serve(typed)
    case "callbacks": subject = try Callbacks.start(plain, logger: logger)
    case "macro": subject = .typed(try await Replicated.start(MacroBank(), typed))
    case "codable": subject = .typed(try await Replicated.start(CodableBank(), typed))
    default: subject = .bytes(try await Replica.start(plain, logger: logger) { BytesBank() })
    }
    try await answerLines { verb, count in
      guard let path = Path(rawValue: verb) else { return try await subject.leader() ?? 0 }
      let start = ContinuousClock.now
      try await subject.run(path, count)
      return Double(count) / (start.duration(to: .now) / .seconds(1))
    }
  }
}

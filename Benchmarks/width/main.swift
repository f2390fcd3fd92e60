// Every feature of the Swift API, beside a plain operation of its kind. All nodes and clients are in
// this process, except for the store. The actors' backup stays in FOLDER/backup.
//
//   width FOLDER FIRST-OF-NINE-PORTS STORE-ADDRESS ROUNDS SECONDS [PART-OF-A-ROW'S-NAME]
import CycladesActors
import Foundation
import Logging

struct Options {
  let folder: String
  let port: Int
  let store: String
  let rounds: Int
  let turn: Duration
  private let filter: String?

  init?(_ words: [String]) {
    guard (6...7).contains(words.count), let port = Int(words[2]), let rounds = Int(words[4]),
      let seconds = Double(words[5])
    else { return nil }
    folder = words[1]
    self.port = port
    store = words[3]
    self.rounds = rounds
    turn = .seconds(seconds)
    filter = words.dropFirst(6).first
  }

  func includes(_ row: String) -> Bool { filter.map(row.contains) ?? true }

  /// Starts three nodes with default settings, on the ports of the cluster with that index.
  func start<Node: Sendable>(
    _ name: String, index: Int,
    _ start: @escaping @Sendable (ReplicatedConfiguration) async throws -> Node
  ) async throws -> (nodes: [Node], addresses: [String]) {
    let addresses = (0..<3).map { "127.0.0.1:\(port + 3 * index + $0)" }
    let peers = Dictionary(uniqueKeysWithValues: zip((1...3).map { NodeID($0) }, addresses))
    let nodes = try await withThrowingTaskGroup { group in
      for node in peers.keys {
        let configuration = ReplicatedConfiguration(
          cluster: name, node: node, peers: peers, directory: "\(folder)/\(name)-\(node)")
        group.addTask { try await start(configuration) }
      }
      return try await group.reduce(into: [Node]()) { $0.append($1) }
    }
    return (nodes, addresses)
  }
}

guard let options = Options(CommandLine.arguments) else {
  print("error: run `make bench ARGS='--only width'`")
  exit(64)
}
// Each edit of an actor is logged.
LoggingSystem.bootstrap { _ in SwiftLogNoOpLogHandler() }
try await measureActors(options)
try await measureStates(options)
try await measureStore(options)
try await measureRing(options)

// actor-calls: one update of an account, made in three ways.
//
//   actor-calls actors|sharded ID FOLDER PEER-PORTS     one node of three
//   actor-calls watch PORT                              a client of a Redis server
//
// The line `keys COUNT` of its input updates each of that many keys once. The line `run COUNT` makes
// that many updates of random ones. Both are answered with the updates per second.

import CycladesActors
import Glibc

let inFlight = 512

distributed actor Account: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed func deposit(_ amount: Int) -> Int {
    state += amount
    return state
  }
}

struct Accounts: ReplicatedState, Codable {
  struct Deposit: Codable {
    var account: String
    var amount: Int
  }

  var balances = TreeDictionary<String, Int>()

  mutating func apply(_ deposit: Deposit, _ context: ApplyContext) -> Int {
    balances[deposit.account, default: 0] += deposit.amount
    return balances[deposit.account, default: 0]
  }
}

/// Makes updates, of the keys that a function gives for their numbers.
typealias Load = (_ count: Int, _ key: @escaping @Sendable (Int) -> String) async throws -> Void

func tasks(_ update: @escaping @Sendable (String) async throws -> Void) -> Load {
  { count, key in
    try await withThrowingDiscardingTaskGroup { group in
      for first in 0..<inFlight {
        group.addTask {
          for number in stride(from: first, to: count, by: inFlight) {
            try await update(key(number))
          }
        }
      }
    }
  }
}

func node(_ words: [String]) async throws -> Load {
  let peers = zip(1..., words[4].split(separator: ",")).map { (NodeID($0), "127.0.0.1:\($1)") }
  var configuration = ReplicatedConfiguration(
    cluster: "bench", node: NodeID(UInt32(words[2])!), peers: .init(uniqueKeysWithValues: peers),
    directory: words[3])
  configuration.logger.logLevel = .error
  configuration.requestTimeout = .seconds(60)
  if words[1] == "sharded" {
    let bank = try await Sharded.start(Accounts(), shards: ActorOptions().shards, configuration)
    return tasks { try await bank.propose(.init(account: $0, amount: 1), key: $0) }
  }
  let cluster = try await ActorCluster.start(configuration, actors: [Account.self])
  return tasks { _ = try await cluster.actor(Account.self, $0).deposit(1) }
}

let words = CommandLine.arguments
let load = words[1] == "watch" ? WatchClient(port: UInt16(words[2])!).run : try await node(words)
var keyCount = 1
while let line = readLine()?.split(separator: " "), let count = Int(line[1]) {
  let (start, isFilling) = (ContinuousClock.now, line[0] == "keys")
  if isFilling { keyCount = count }
  try await load(count) { [keyCount] in "user\(isFilling ? $0 : .random(in: 0..<keyCount))" }
  print(Double(count) / (start.duration(to: .now) / .seconds(1)))
  fflush(nil)
}

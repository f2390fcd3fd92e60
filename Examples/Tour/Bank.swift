import CycladesActors
import Foundation

distributed actor Account: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["balance()"]
  struct InsufficientFunds: Error, Codable {}

  /// The balance in cents. When a call returns, its change is on the disks of two nodes.
  var state = 0

  distributed func balance() -> Int { state }

  distributed func deposit(_ cents: Int) { state += cents }

  /// The debit and the message commit together, and the message takes effect exactly once.
  distributed func transfer(_ cents: Int, to payee: String) async throws {
    guard cents <= state else { throw InsufficientFunds() }
    state -= cents
    try await send(to: Account.self, payee) { try await $0.deposit(cents) }
  }
}

/// What each of the three processes runs.
func runBankNode() async throws -> Never {
  Workspace.exitWithParent()
  let configuration = try ReplicatedConfiguration(environment: ProcessInfo.processInfo.environment)
  var options = ActorOptions()
  options.shards = 6
  try await ActorCluster.start(configuration, actors: [Account.self], options: options).run()
  exit(0)
}

/// Kills a node amid transfers. None of them may fail, get lost or happen twice.
func moveMoney(ports: ArraySlice<UInt16>, in workspace: Workspace) async throws {
  let addresses = ports.map { "127.0.0.1:\($0)" }
  let peers = zip(1...3, addresses).map { "\($0)=\($1)" }.joined(separator: ",")
  for node in 1...3 {
    try workspace.start(
      node: node,
      environment: [
        "CYCLADES_CLUSTER": "bank", "CYCLADES_NODE": "\(node)", "CYCLADES_PEERS": peers,
        "CYCLADES_DATA": "\(workspace.folder)/node-\(node)",
      ])
  }
  let bank = try await ActorCluster.connect(cluster: "bank", to: addresses, actors: [Account.self])
  try await wait(for: "three ready nodes") {
    try await bank.status().nodes.count { $0.figures?.isReady == true } == 3
  }
  show("Three nodes listen on \(addresses.joined(separator: ", "))")

  let names = ["checking", "savings", "rent", "travel"]
  var expected = Dictionary(uniqueKeysWithValues: names.map { ($0, 100_000) })
  for (name, cents) in expected { try await bank.actor(Account.self, name).deposit(cents) }
  show("\(names.count) accounts have 100000 cents each")

  // The client's own node, which forwards all its calls.
  let victim = Int(try await bank.status().node)
  let (transferCount, concurrency) = (200, 20)
  try await withThrowingTaskGroup { transfers in
    for number in 1...transferCount {
      let pair = names.shuffled()
      let cents = Int.random(in: 1...500)
      expected[pair[0], default: 0] -= cents
      expected[pair[1], default: 0] += cents
      transfers.addTask { try await bank.actor(Account.self, pair[0]).transfer(cents, to: pair[1]) }
      if number == transferCount / 2 {
        workspace.kill(node: victim)
        show("Killed node \(victim) with SIGKILL during transfer \(number)")
      }
      if number >= concurrency { try await transfers.next() }
    }
    try await transfers.waitForAll()
  }

  var balances: [String: Int] = [:]
  try await wait(for: "the last deposits") {
    for name in names { balances[name] = try await bank.actor(Account.self, name).balance() }
    return balances.values.reduce(0, +) >= expected.values.reduce(0, +)
  }
  await bank.stop()
  for node in 1...3 { workspace.kill(node: node) }
  show("Balances: " + balances.map { "\($0) \($1)" }.sorted().joined(separator: ", "))
  try check(balances == expected, "each of \(transferCount) transfers took effect exactly once")
}

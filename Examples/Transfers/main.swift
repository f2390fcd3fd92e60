// Transfers NODE FOLDER FROM TO CENTS: runs one of three nodes, and makes a transfer.
import CycladesActors

struct InsufficientFunds: Error, Codable { var balance: Int }

distributed actor Account: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["balance()"]
  /// The balance in cents. A new account starts with a gift.
  var state = 1000

  distributed func balance() -> Int { state }

  distributed func deposit(_ cents: Int) { state += cents }

  /// The debit and the message commit together, and the message takes effect exactly once.
  distributed func transfer(_ cents: Int, to payee: String) async throws {
    guard cents <= state else { throw InsufficientFunds(balance: state) }
    state -= cents
    try await send(to: Account.self, payee) { try await $0.deposit(cents) }
  }
}

let words = CommandLine.arguments
if words.count == 6, let node = UInt32(words[1]), let cents = Int(words[5]), cents > 0 {
  let peers: [NodeID: String] = [1: "localhost:17421", 2: "localhost:17422", 3: "localhost:17423"]
  let cluster = try await ActorCluster.start(
    .init(cluster: "bank", node: NodeID(node), peers: peers, directory: words[2]),
    actors: [Account.self])
  let payer = cluster.actor(Account.self, words[3])
  do {
    try await payer.transfer(cents, to: words[4])
    print("\(words[3]) has \(try await payer.balance()) cents left")
  } catch {
    print("the transfer failed: \(error)")
  }
  try await cluster.run()
} else {
  print("usage: Transfers NODE FOLDER FROM TO CENTS")
}

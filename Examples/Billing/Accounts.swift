import CycladesActorJobs

/// Money is always in one place: a balance, or a message that takes effect exactly once.
distributed actor Account: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var balance = 0, isFrozen = false }
  enum Refusal: Error, Codable { case frozen, insufficientFunds }
  var state = State()

  distributed func open(with cents: Int, isFrozen: Bool) {
    state = State(balance: cents, isFrozen: isFrozen)
  }

  /// The payer refuses by a throw.
  distributed func pay(_ cents: Int, to payee: String, for invoice: String) async throws {
    if state.isFrozen { throw Refusal.frozen }
    guard (1..<state.balance + 1).contains(cents) else { throw Refusal.insufficientFunds }
    state.balance -= cents
    try await send(to: Account.self, payee) { try await $0.offer(cents, from: key, for: invoice) }
  }

  /// The payee refuses by sending the money back, because a message that throws is retried.
  distributed func offer(_ cents: Int, from payer: String, for invoice: String) async throws {
    if state.isFrozen {
      return try await send(to: Account.self, payer) { try await $0.refund(cents) }
    }
    state.balance += cents
    try await send(to: Invoice.self, invoice) { try await $0.markPaid() }
  }

  distributed func refund(_ cents: Int) { state.balance += cents }
}

/// Adds up all money, wherever it is.
struct Audit: CombiningTypedJob {
  static let name = "audit"

  init(arguments: [String]) {}

  func map(_ account: Account.State, emit: (String, Int) throws -> Void) throws {
    try emit("cents", account.balance)
  }

  func map(second message: ActorMessage, emit: (String, Int) throws -> Void) throws {
    try emit("cents", message.argument(at: 0))
  }

  static func combine(_ total: inout Int, _ cents: Int) { total += cents }
}

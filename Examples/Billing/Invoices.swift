import CycladesActorJobs
import Foundation

func tenant(of key: String) -> String { String(key.prefix { $0 != "/" }) }

/// Its key is its tenant and its number, as in `acme/7`.
distributed actor Invoice: DurableActor {
  typealias ActorSystem = ActorCluster
  enum Status: String, Codable, IndexValue { case open, paid }
  struct State: Codable { var cents = 0, issuedAt = Date.distantPast, status = Status.open }
  /// What an earlier release has stored.
  struct OldState: Codable { var amount: Int, issuedAt: Date, status: Status }

  static let stateCodec = StateCodec<State>.codable().migrating(from: OldState.self) {
    State(cents: $0.amount, issuedAt: $0.issuedAt, status: $0.status)
  }
  static let status = ActorIndex<Invoice, Status>("status") { $0.status }
  static let latest = ActorIndex<Invoice, IndexPair<String, Date>>("latest") { key, state in
    IndexPair(tenant(of: key), state.issuedAt)
  }
  static let indexes: [any AnyActorIndex] = [status, latest]
  var state = State()

  distributed func issue(_ cents: Int, on date: Date) {
    state = State(cents: cents, issuedAt: date)
  }

  distributed func markPaid() async throws {
    state.status = .paid
    try await send(to: Webhook.self, key) { try await $0.deliver("paid") }
  }
}

struct Revenue: CombiningTypedJob {
  struct Month: PlainRecord { var year: Int, month: Int }
  static let name = "revenue"

  init(arguments: [String]) {}

  func map(_ invoice: Invoice.State, emit: (Month, Int) throws -> Void) throws {
    let day = Day(invoice.issuedAt)
    try emit(Month(year: day.year, month: day.month), invoice.cents)
  }

  static func combine(_ total: inout Int, _ cents: Int) { total += cents }
}

/// Tells a tenant of a payment. This endpoint answers at the third attempt.
distributed actor Webhook: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Unreachable: Error {}
  static let retryPolicy = ActorRetryPolicy(
    attemptsMax: 8, firstDelay: .seconds(60), delayMax: .seconds(3600))
  var state: [String] = []

  distributed func deliver(_ event: String) throws {
    if attemptNumber < 3 { throw Unreachable() }
    state.append("\(event), at attempt \(attemptNumber)")
  }
}

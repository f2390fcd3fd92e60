import CycladesActorJobs
import Foundation
import Synchronization

/// Its state has 200 bytes.
distributed actor Invoice: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var tenant = ""
    var issuedAt = Date.distantPast
    var cents = 0
    var isPaid = false
    var memo = ""
  }
  static let readOnlyMethods = ["read()"]
  static let latest = ActorIndex<Invoice, IndexPair<String, Date>>("latest") {
    IndexPair($0.tenant, $0.issuedAt)
  }
  static let indexes = [latest]
  var state = State()

  /// As suite/reads_part.py makes the rows of its peer.
  distributed func issue(_ number: Int) {
    state = State(
      tenant: "tenant-\(number % 1000)",
      issuedAt: Date(timeIntervalSince1970: Double(1_767_225_600 + number * 7919 % 31_536_000)),
      cents: number % 9973, isPaid: number % 3 == 0, memo: String(repeating: "m", count: 132))
  }

  distributed func read() -> State { state }
}

struct Revenue: CombiningTypedJob {
  static let name = "revenue"

  init(arguments: [String]) {}

  func map(_ invoice: Invoice.State, emit: (Int, Int) throws -> Void) throws {
    try emit(Day(invoice.issuedAt).month, invoice.cents)
  }

  static func combine(_ total: inout Int, _ cents: Int) { total += cents }
}

struct ProfileCount: CombiningTypedJob {
  static let name = "profiles"

  init(arguments: [String]) {}

  func map(_ customer: Customer.State, emit: (Int, Int) throws -> Void) throws {
    try emit(customer.profile.utf8.count, 1)
  }

  static func combine(_ total: inout Int, _ count: Int) { total += count }
}

/// The readers of suite/reads_part.py. Each answer has what the script checks.
struct ReadDriver: Sendable {
  let cluster: ActorCluster

  /// `nil` for a request of another driver.
  @concurrent func answer(_ words: [String]) async throws -> [String: Double]? {
    let numbers = words.compactMap { Int($0) }
    let total = Total()
    switch words.first {
    case "issue": try await forEach(below: numbers[0]) { try await invoice($0).issue($0) }
    case "call-each":
      try await forEach(below: numbers[0]) { total.add(try await invoice($0).read().cents) }
    case "scan":
      for try await (_, invoice) in cluster.states(of: Invoice.self) {
        total.add(invoice.cents)
      }
    case "snapshot":
      let snapshot = try await cluster.snapshot(of: [Invoice.self])
      try FileManager.default.copyItem(atPath: snapshot.folder, toPath: words[1])
    case "job":
      let source: any ActorSource =
        words.count > 1 ? try await ActorBackup(words[1], actors: [Invoice.self]) : cluster
      let revenue = try await MapReduce.run(
        Revenue.self, on: source, reading: .states(of: Invoice.self))
      return ["sum": Double(revenue.rows.reduce(0) { $0 + $1.key * $1.value })]
    case "key-pages", "state-pages":
      try await forEach(below: numbers[0], callers: 16) {
        total.add(
          try await latest(of: "tenant-\($0 * 7 % 1000)", withStates: words[0] == "state-pages"))
      }
    case "scan-customers":
      for try await (_, customer) in cluster.states(of: Customer.self)
      where !customer.profile.isEmpty {
        total.add(1)
      }
    case "count-customers":
      let counts = try await MapReduce.run(ProfileCount.self, on: cluster.states(of: Customer.self))
      return ["sum": Double(counts[1000].first ?? 0)]
    default: return nil
    }
    return ["sum": Double(total.value)]
  }

  private func invoice(_ number: Int) -> Invoice { cluster.actor(Invoice.self, "\(number)") }

  /// The sum of the keys of a page.
  private func latest(of tenant: String, withStates: Bool) async throws -> Int {
    let keys =
      try await withStates
      ? cluster.states(where: Invoice.latest, first: tenant, descending: true).page(limit: 20)
        .entries.map(\.key)
      : cluster.keys(where: Invoice.latest, first: tenant, descending: true).page(limit: 20).entries
        .map(\.key)
    return keys.reduce(0) { $0 + Int($1)! }
  }
}

private final class Total: Sendable {
  private let sum = Atomic(0)

  var value: Int { sum.load(ordering: .relaxed) }
  func add(_ number: Int) { sum.add(number, ordering: .relaxed) }
}

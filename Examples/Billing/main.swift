// Billing: a small billing service in memory, with its reports and its repairs. Each call works on a cluster too.
import CycladesActorJobs
import Foundation

let start = try Date("2027-03-01T00:00:00Z", strategy: .iso8601)
let memory = try await InMemoryActors(
  [Account.self, Invoice.self, Webhook.self], startingAt: start)
let cluster = memory.cluster

for number in 1...6 {
  let invoice = cluster.actor(Invoice.self, "\(number % 2 == 1 ? "acme" : "zenith")/\(number)")
  try await invoice.issue(100 * number, on: start - Double(7 - number) * 9 * 86400)
}
try await cluster.actor(Account.self, "acme").open(with: 400, isFrozen: false)
try await cluster.actor(Account.self, "shop").open(with: 0, isFrozen: true)

// MARK: A transfer that either side may refuse

for (cents, invoice) in [(500, "acme/5"), (300, "acme/3")] {
  do { try await cluster.actor(Account.self, "acme").pay(cents, to: "shop", for: invoice) } catch {
    print("the payer refuses \(invoice): \(error)")
  }
}
await memory.settle()
print(
  "the payee refuses acme/3, and acme has \(try await cluster.inspect(Account.self, "acme")!.state.balance)"
)

// MARK: One actor in hand

let seen = try await cluster.inspect(Account.self, "shop")
try await cluster.edit(Account.self, "shop", ifUnchangedSince: seen) { $0.isFrozen = false }
try await cluster.actor(Account.self, "acme").pay(300, to: "shop", for: "acme/3")

let audit = try await MapReduce.run(
  Audit.self, on: cluster, reading: .states(of: Account.self), second: .messages(to: Account.self))
print("all accounts and transfers have \(audit["cents"])")

await memory.settle()
if let message = try await cluster.inspect(Webhook.self, "acme/3")?.mailbox.first {
  print("\(message.method) waits: \(message.lastError ?? "")")
}
await memory.advanceTime(by: .seconds(180))
print("three minutes later: \(try await cluster.inspect(Webhook.self, "acme/3")!.state)")

// MARK: Queries and reports

let page = try await cluster.states(where: Invoice.latest, first: "acme", descending: true)
  .page(limit: 2)
for (key, invoice) in page.entries { print("latest: \(key) is \(invoice.status)") }
let unpaid = try await cluster.keys(where: Invoice.status, is: .open).count()
print("\(unpaid) invoices are open")

var billed = 0
for try await (_, invoice) in cluster.states(of: Invoice.self, keyPrefix: "acme/") {
  billed += invoice.cents
}
print("acme was billed \(billed)")

let revenue = try await MapReduce.run(Revenue.self, on: cluster.states(of: Invoice.self))
for (month, cents) in revenue.rows { print("month \(month.month) of \(month.year): \(cents)") }

let count = try await cluster.finishMigration(of: Invoice.self)
print("\(count) invoices had an earlier form")
await cluster.stop()

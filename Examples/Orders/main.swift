import CycladesReplicated
import FoundationEssentials

// Events, timers, idempotency keys and a client, on a single node.
let folder = FileManager.default.temporaryDirectory.appending(path: "orders-\(UUID())")
var configuration = ReplicatedConfiguration(
  cluster: "shop", node: 1, peers: [1: "localhost:17451"], directory: folder.path)
configuration.logger.logLevel = .error
let shop = try await Replicated.start(Shop(), configuration)

try await shop.propose(.place(payWithin: .milliseconds(100)))
for try await event in shop.events(Expired.self) {
  print("order \(event.value.order) expired")  // order 1 expired
  break
}

let place = Shop.Command.place(payWithin: .seconds(900))
let order = try await shop.propose(place, idempotencyKey: "request-7")
let retried = try await shop.propose(place, idempotencyKey: "request-7")
print("placed order \(order), then \(retried)")  // placed order 2, then 2

let mail = MailService()
let mailer = Task { [shop] in
  try await shop.handle(Paid.self, name: "mailer") { paid, key in
    await mail.send("receipt for order \(paid.order)", idempotencyKey: key)
  }
}

let client = try await ReplicatedClient<Shop>.connect(
  .init(cluster: "shop", addresses: ["localhost:17451"]))
try await client.propose(.pay(order))
await client.close()

for await text in mail.sent.stream.prefix(1) { print(text) }

mailer.cancel()
await shop.stop()
try FileManager.default.removeItem(at: folder)

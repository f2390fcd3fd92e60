// The snippets of docs/server/client.md and docs/server/locks.md.

import CycladesClient

struct Order: Codable {}
struct User: Codable {}
struct Job: Codable {}

protocol Printer: Sendable {
  func print(_ document: String, token: UInt64) async throws
}

protocol Scheduler: Sendable {
  func run(token: UInt64) async throws
}

func connect() async throws {
  let client = try await StoreClient.connect(to: [
    "10.0.0.1:7001", "10.0.0.2:7001", "10.0.0.3:7001",
  ])
  try await client.set("greeting", "hello", lifetime: .seconds(60))
  let visits = try await client.increment("visits")
  let length = try await client.send("BITCOUNT", "flags").integer  // any command of the store
  await client.close()
  print(visits, length as Any)
}

func useTypedCommands(_ client: StoreClient, bill: (Order?) async throws -> Void) async throws {
  try await client.hset("user:7", fields: ["name": "Ada", "visits": 1])
  let user = try await client.hgetall("user:7")  // [String: String]
  let visits = try await client.hget("user:7", "visits", as: Int.self)  // Int?

  try await client.zadd("scores", "Ada", score: 42)
  for (member, score) in try await client.zrangeWithScores("scores", 0, 9, reversed: true) {
    print(member, score)
  }

  try await client.xgroupCreate("orders", group: "billing", after: .zero)
  for entry in try await client.xreadgroup(
    keys: ["orders"], group: "billing", consumer: "a", block: .seconds(5))
  {
    try await bill(entry.value("order", as: Order.self))
    try await client.xack("orders", group: "billing", ids: [entry.id])
  }
  print(user, visits as Any)
}

func storeJSON(_ client: StoreClient, user: User, job: Job, order: Order) async throws {
  try await client.set("user:7", json: user, lifetime: .seconds(3600))
  let cached = try await client.get("user:7", as: User.self)

  try await client.rpush("jobs", json: job)
  let next = try await client.blpop(keys: ["jobs"], timeout: .seconds(5), as: Job.self)?.element

  try await client.xadd("orders", fields: ["order": StoreJSON(order)])  // works in any command
  print(cached as Any, next as Any)
}

func scan(_ client: StoreClient) async throws {
  for try await key in client.scan(matching: "item:*") { print(key) }
  for try await (field, count) in client.hscan("stock", as: Int.self) { print(field, count) }
}

func crossShards(_ client: StoreClient) async throws {
  try await client.send("MSET", "a", 1, "b", 2)
  try await client.send("RENAME", "a", "c")
}

func transfer(_ client: StoreClient) async throws {
  let balances = try await client.transaction([
    StoreCommand("DECRBY", "alice", 10), StoreCommand("INCRBY", "bob", 10),
  ])
  print(balances)
}

func watch(_ client: StoreClient) async throws {
  try await client.withConnection { connection in
    while true {
      try await connection.watch("alice")
      let balance = try await connection.get("alice", as: Int.self) ?? 0
      if try await connection.transaction([StoreCommand("SET", "alice", balance * 2)]) != nil {
        return
      }
    }
  }
}

func work(_ client: StoreClient, run: (String) async throws -> Void) async throws {
  while let job = try await client.blmove("jobs", "jobs:running", timeout: nil) {
    try await run(job)
    try await client.lrem("jobs:running", job, count: 1)
  }
}

func subscribe(_ client: StoreClient) async throws {
  for try await message in client.subscribe(to: "news") { print(message.channel, message.string) }
}

func followPrices(
  _ client: StoreClient, reloadPrices: () async throws -> Void, apply: (StoreMessage) -> Void
) async throws {
  let changes = client.subscribe(to: "prices")
  try await changes.established()
  while true {
    try await reloadPrices()
    do {
      for try await change in changes { apply(change) }
      break
    } catch {
      guard error.code == .messagesLost else { throw error }
    }
  }
}

func pipeline(_ client: StoreClient, keys: [String]) async throws {
  let (visits, name) = await client.pipeline(.increment("visits"), .getString("name"))
  print(try visits.get(), try name.get() ?? "nobody")

  let values = await client.pipeline(contentsOf: keys.map { .get($0) })
  print(values)
}

func lock(_ client: StoreClient, printer: some Printer, document: String) async throws {
  try await client.withLock("printer", lease: .seconds(10)) { token in
    try await printer.print(document, token: token)
  }
}

func lead(_ client: StoreClient, scheduler: some Scheduler) async throws {
  try await client.whileLeading("scheduler", as: "10.0.0.5:8080") { token in
    try await scheduler.run(token: token)
  }
}

func observeLeaders(_ client: StoreClient) async throws {
  let current = try await client.leader(of: "scheduler")
  for try await leader in client.leaders(of: "scheduler") {
    print(leader?.candidate ?? "no leader")
  }
  print(current as Any)
}

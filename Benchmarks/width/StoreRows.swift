import CycladesClient
import Foundation

/// The client's CPU time alone. The part `store` has the server's.
func measureStore(_ options: Options) async throws {
  let table = Table(area: "store", interface: "client", options: options)
  let store = try await StoreClient.connect(to: [options.store])
  try await measureCommands(store, table)
  try await measureValues(store, table)
  try await measureCollections(store, table)
  await store.close()
}

private func measureCommands(_ store: StoreClient, _ table: Table) async throws {
  try await store.set("order", json: Order(id: 7))
  try await table.compare(
    Operation("SET") { try await store.set("key \($0 % 1000)", "a value") },
    [
      Operation("SET of a struct as JSON") {
        try await store.set("key \($0 % 1000)", json: Order(id: $0))
      },
      Operation("GET of a struct") { _ in
        try expect(await store.get("order", as: Order.self)?.id == 7)
      },
      Operation("a script") {
        try await store.eval("return redis.call('INCR', KEYS[1])", keys: ["count \($0 % 1000)"])
      },
      Operation("a command in a pipeline of 100", items: 100) { _ in
        for result in await store.pipeline(
          contentsOf: (0..<100).map { .set("key \($0)", "a value") })
        {
          try result.get()
        }
      },
      Operation("a transaction of two commands") { _ in
        try expect(
          await store.transaction([StoreCommand("INCR", "{a}1"), StoreCommand("DECR", "{a}2")])
            .count == 2)
      },
      Operation("taking and releasing a lock") { number in
        try expect(await store.withLock("lock \(number)") { $0 } > 0)
      },
      Operation("a message to a subscriber", items: 100) { number in
        let subscription = store.subscribe(to: "news \(number)")
        try await subscription.established()
        var messages = subscription.makeAsyncIterator()
        for _ in 0..<100 { try await store.publish("more", to: "news \(number)") }
        for _ in 0..<100 { try expect(await messages.next() != nil) }
      },
    ])
}

private func measureValues(_ store: StoreClient, _ table: Table) async throws {
  let (text, bytes) = (
    String(repeating: "x", count: 100_000), [UInt8](repeating: 7, count: 100_000)
  )
  let orders = (0..<1000).map { Order(id: $0) }
  try await store.set("text", text)
  try await store.set("orders", json: orders)
  let json = try JSONEncoder().encode(orders)
  try await table.compare(
    callers: 4, Operation("SET of 100 KB: [UInt8]") { _ in try await store.set("large", bytes) },
    [
      Operation("SET of 100 KB: String") { _ in try await store.set("large", text) },
      Operation("SET of 100 KB: Data") { [data = Data(bytes)] _ in
        try await store.set("large", data)
      },
    ])
  try await table.compare(
    callers: 4,
    Operation("GET of 100 KB: [UInt8]") { _ in try expect(await store.get("text")?.count == 100_000)
    },
    [
      Operation("GET of 100 KB: String") { _ in
        try expect(await store.get("text", as: String.self)?.utf8.count == 100_000)
      },
      Operation("GET of 100 KB: Data") { _ in
        try expect(await store.get("text", as: Data.self)?.count == 100_000)
      },
    ])
  try await table.compare(
    callers: 4,
    Operation("JSONEncoder") { _ in try expect(JSONEncoder().encode(orders).count == json.count) },
    [Operation("SET of 100 KB: structs") { _ in try await store.set("large", json: orders) }])
  try await table.compare(
    callers: 4,
    Operation("JSONDecoder") { _ in
      try expect(JSONDecoder().decode([Order].self, from: json).count == 1000)
    },
    [
      Operation("GET of 100 KB: structs") { _ in
        try expect(await store.get("orders", as: [Order].self)?.count == 1000)
      }
    ])
}

private func measureCollections(_ store: StoreClient, _ table: Table) async throws {
  let names = (0..<1000).map { "item \($0)" }
  try await store.send("FLUSHALL")
  for (index, name) in names.enumerated() {
    try await store.set(name, index)
    try await store.rpush("list", name)
    try await store.sadd("set", name)
    try await store.hset("hash", name, index)
    try await store.zadd("scores", name, score: Double(index))
    try await store.xadd("stream", fields: ["name": name])
  }
  func each(_ name: String, _ count: @escaping @Sendable () async throws -> Int) -> Operation {
    Operation("\(name), for each of 1,000", items: 1000) { _ in try expect(await count() == 1000) }
  }
  try await table.compare(
    callers: 4,
    Operation("an element of an untyped reply", items: 1000) { _ in
      try await store.send("LRANGE", "list", 0, -1)
    },
    [
      each("lrange") { try await store.lrange("list").count },
      each("smembers") { try await store.smembers("set").count },
      each("hgetall") { try await store.hgetall("hash", as: Int.self).count },
      each("zrange") { try await store.zrange("scores").count },
      each("xrange") { try await store.xrange("stream").count },
      each("mget") { try await store.mget(keys: names, as: Int.self).count },
      each("scan") { try await store.scan(matching: "item *").reduce(0) { count, _ in count + 1 } },
      each("hscan") { try await store.hscan("hash").reduce(0) { count, _ in count + 1 } },
    ])
}

import CycladesReplicated
import Foundation

private struct Added: Codable { var number: Int }

private struct Shop: QueryableState, Codable {
  enum Command: Codable {
    case add(Int)
    case emit(Int)
    case schedule(Int)
    case refuse
    case store(Large)
  }
  var totals = Dictionary(uniqueKeysWithValues: (0..<1000).map { ($0, 1) })

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(Refused) -> Int {
    switch command {
    case .add(let number): totals[number % 1000, default: 0] += 1
    case .emit(let number): context.emit(Added(number: number))
    case .schedule(let number):
      context.schedule(Command.add(number), after: .seconds(1e6), name: "\(number % 1000)")
    case .refuse: throw Refused()
    case .store: break
    }
    return totals.count
  }

  func answer(_ number: Int) -> Int { totals[number % 1000] ?? 0 }
}

/// What nodes and clients have in common. A number picks the shard.
private struct Interface: Sendable {
  let propose: @Sendable (Shop.Command, Int) async throws -> Int
  let proposeOnce: @Sendable (Shop.Command, Int) async throws -> Int
  let query: @Sendable (Int) async throws -> Int
  let read: @Sendable (Int) async throws -> Int
  /// Those of the shard of number 0, from now on.
  let events: @Sendable () async throws -> EventStream<Added>
  var others: [Operation] = []

  func measure(_ table: Table) async throws {
    let plain = Operation("a command") { try expect(await propose(.add($0), $0) == 1000) }
    try await table.compare(
      plain,
      [
        Operation("a command under an idempotency key") {
          try expect(await proposeOnce(.add($0), $0) == 1000)
        },
        Operation("a command that throws") { try expect((try? await propose(.refuse, $0)) == nil) },
        Operation("a command that moves a timer") { _ = try await propose(.schedule($0), $0) },
        Operation("a command that emits an event") { _ = try await propose(.emit($0), $0) },
        Operation("a query") { try expect(await query($0) > 0) },
        Operation("a read of a state of 1,000 entries") { try expect(await read($0) > 0) },
      ] + others)
    try await table.compare(
      callers: 1, plain,
      [
        Operation("a command whose event a stream reports", items: 10) { _ in
          var events = try await events().makeAsyncIterator()
          for number in 0..<10 {
            _ = try await propose(.emit(number), 0)
            try expect(await events.next()?.value.number == number)
          }
        }
      ])
    func store(_ name: String, _ value: Large) -> Operation {
      Operation("a command of 100 KB: \(name)") { _ = try await propose(.store(value), $0) }
    }
    try await table.compare(callers: 4, store("String", Large.plain), Large.others.map(store))
  }
}

extension Interface {
  fileprivate init(_ shop: Replicated<Shop>) {
    self.init(
      propose: { command, _ in try await shop.propose(command) },
      proposeOnce: { try await shop.propose($0, idempotencyKey: "\($1)") },
      query: { number in try await shop.read { $0.answer(number) } },
      read: { number in try await shop.readStale { $0.answer(number) } },
      events: { shop.events(Added.self, after: try await shop.lastEventPosition()) },
      others: [
        Operation("a command in a batch of 100", items: 100) { number in
          for result in try await shop.propose(contentsOf: (0..<100).map { .add(number + $0) }) {
            _ = try result.get()
          }
        }
      ])
  }

  fileprivate init(_ shop: ReplicatedClient<Shop>) {
    self.init(
      propose: { command, _ in try await shop.propose(command) },
      proposeOnce: { try await shop.propose($0, idempotencyKey: "\($1)") },
      query: { try await shop.query($0) },
      read: { number in try await shop.read { $0.answer(number) } },
      events: { shop.events(Added.self, after: try await shop.lastEventPosition()) })
  }

  fileprivate init(_ shop: Sharded<Shop>) {
    let shard = shop.shard(of: "0")
    self.init(
      propose: { try await shop.propose($0, key: "\($1)") },
      proposeOnce: { try await shop.propose($0, key: "\($1)", idempotencyKey: "\($1)") },
      query: { try await shop.query($0, key: "\($0)") },
      read: { number in try await shop.read(key: "\(number)") { $0.answer(number) } },
      events: {
        shop.events(Added.self, shard: shard, after: try await shop.lastEventPosition(shard: shard))
      })
  }

  fileprivate init(_ shop: ShardedClient<Shop>) {
    let shard = shop.shard(of: "0")
    self.init(
      propose: { try await shop.propose($0, key: "\($1)") },
      proposeOnce: { try await shop.propose($0, key: "\($1)", idempotencyKey: "\($1)") },
      query: { try await shop.query($0, key: "\($0)") },
      read: { number in try await shop.read(key: "\(number)") { $0.answer(number) } },
      events: {
        shop.events(Added.self, shard: shard, after: try await shop.lastEventPosition(shard: shard))
      })
  }
}

private func measureCoding(_ table: Table) async throws {
  let codec = StateCodec<Large>.codable()
  for (name, value) in Large.others.dropFirst(2) {
    let json = Operation("Foundation's JSON") { _ in
      try expect(JSONDecoder().decode(Large.self, from: JSONEncoder().encode(value)) == value)
    }
    let own = Operation("encoding and decoding 100 KB: \(name)") { _ in
      try expect(codec.decode(codec.encode(value)) == value)
    }
    try await table.compare(callers: 1, json, [own])
  }
}

func measureStates(_ options: Options) async throws {
  func table(_ area: String, _ interface: String) -> Table {
    Table(area: area, interface: interface, options: options)
  }
  try await measureCoding(table("coding", "library"))
  let (replicas, addresses) = try await options.start("replicated", index: 1) {
    try await Replicated.start(Shop(), $0)
  }
  let client = try await ReplicatedClient<Shop>.connect(
    .init(cluster: "replicated", addresses: addresses))
  try await Interface(replicas[0]).measure(table("Replicated", "node"))
  try await Interface(client).measure(table("Replicated", "client"))
  await client.close()
  for replica in replicas { await replica.stop() }

  let memory = Replicated.inMemory(Shop())
  try await Interface(memory).measure(table("Replicated", "in memory"))
  await memory.stop()

  let sharded = try await options.start("sharded", index: 2) {
    try await Sharded.start(Shop(), shards: 3, $0)
  }
  let shardedClient = try await ShardedClient<Shop>.connect(
    .init(cluster: "sharded", addresses: sharded.addresses))
  try await Interface(sharded.nodes[0]).measure(table("Sharded", "node"))
  try await Interface(shardedClient).measure(table("Sharded", "client"))
  await shardedClient.close()
  for node in sharded.nodes { await node.stop() }
}

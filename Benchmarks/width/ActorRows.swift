import CycladesActors
import Foundation

func measureActors(_ options: Options) async throws {
  let types: [any DurableActor.Type] = [
    Counter.self, Account.self, Invoice.self, Ticket.self, Journal.self, Document.self,
  ]
  let (nodes, addresses) = try await options.start("actors", index: 0) {
    try await ActorCluster.start($0, actors: types)
  }
  let client = try await ActorCluster.connect(cluster: "actors", to: addresses, actors: types)
  let memory = try await InMemoryActors(types)
  func rows(_ interface: String, _ cluster: ActorCluster) -> ActorRows {
    ActorRows(
      table: Table(area: "actors", interface: interface, options: options), cluster: cluster)
  }
  try await rows("node", nodes[0]).prepare()
  try await nodes[0].backUp(to: options.folder + "/backup")
  try await rows("node", nodes[0]).measure()
  try await rows("client", client).measure()
  for cluster in [client] + nodes { await cluster.stop() }

  let own = rows("in memory", memory.cluster)
  try await own.prepare()
  try await own.measure()
  try await own.table.compare(
    callers: 1, own.write,
    [
      Operation("advanceTime, for each timer", items: 10) { number in
        let counter = memory.cluster.actor(Counter.self, "alarm \(number)")
        for second in 1...10 { try await counter.addLater("\(second)", after: .seconds(second)) }
        await memory.advanceTime(by: .seconds(10))
        try expect(await counter.value() == 10)
      }
    ])
  await memory.cluster.stop()
}

private struct ActorRows: Sendable {
  let table: Table
  let cluster: ActorCluster

  func prepare() async throws {
    try await fill(Invoice.count) { try await cluster.actor(Invoice.self, "\($0)").issue($0) }
    try await fill(1000) { number in
      try await counter(number).add()
      try await cluster.actor(Account.self, "\(number)").setEmail("\(number)@example.com")
    }
    try await fill(16) { try await journal($0).begin(entries: 10_000) }
  }

  func measure() async throws {
    try await writes()
    try await reads()
    try await listings()
    try await largeValues()
  }

  private func counter(_ number: Int) -> Counter { cluster.actor(Counter.self, "\(number % 1000)") }
  private func journal(_ number: Int) -> Journal { cluster.actor(Journal.self, "\(number % 16)") }

  var write: Operation { Operation("a write") { try expect(await counter($0).add() > 1) } }

  private func writes() async throws {
    try await table.compare(
      write,
      [
        Operation("a write under an idempotency key") { number in
          _ = try await cluster.withIdempotencyKey("\(number)") { try await counter(number).add() }
        },
        Operation("a write with an index") {
          try await cluster.actor(Ticket.self, "\($0 % 1000)").putOff(until: $0)
        },
        Operation("a write of a unique value") {
          try await cluster.actor(Account.self, "other \($0 % 1000)").setEmail("\($0)@example.org")
        },
        Operation("a write to a DurableDictionary of 10,000") {
          try await journal($0).add(to: $0 % 10_000)
        },
        Operation("an append to a DurableArray of 10,000") { try await journal($0).append($0) },
        Operation("a call that sends a message") {
          try await counter($0).tell("\(($0 + 500) % 1000)")
        },
        Operation("a call that moves a timer") {
          try await counter($0).addLater("later", after: .seconds(1e6))
        },
        Operation("creating and deleting an actor") { number in
          try await cluster.actor(Counter.self, "new \(number)").add()
          try await cluster.delete(Counter.self, "new \(number)")
        },
        Operation("a write that a watch reports", items: 10) { number in
          let key = "watched \(number)"
          for try await value in cluster.watch(Counter.self, key, { try await $0.value() }) {
            if value == 10 { break }
            try await cluster.actor(Counter.self, key).add()
          }
        },
        Operation("inspecting and editing") { number in
          let seen = try await cluster.inspect(Invoice.self, "\(number % Invoice.count)")
          try await cluster.edit(Invoice.self, "\(number % Invoice.count)", ifUnchangedSince: seen)
          {
            $0.number += Invoice.count
          }
        },
      ])
  }

  private func reads() async throws {
    try await table.compare(
      Operation("a read") { try expect(await counter($0).value() > 0) },
      [
        Operation("a call that throws") { try expect((try? await counter($0).refuse()) == nil) },
        Operation("inspecting") {
          try expect(await cluster.inspect(Invoice.self, "\($0 % 1000)") != nil)
        },
        Operation("a unique lookup") { number in
          let query = cluster.keys(where: Account.email, is: "\(number % 1000)@example.com")
          try expect(await query.page(limit: 1).entries.first?.key == "\(number % 1000)")
        },
        Operation("a page of 20 keys") { number in
          let query = cluster.keys(where: Invoice.byNumber, in: (number % 10_000)...)
          try expect(await query.page(limit: 20).entries.count == 20)
        },
        Operation("a page of 20 keys, by a compound index") { number in
          let query = cluster.keys(where: Invoice.byTenant, first: number % 100, descending: true)
          try expect(await query.page(limit: 20).entries.count == 20)
        },
        Operation("a page of 20 states") { number in
          let query = cluster.states(where: Invoice.byNumber, in: (number % 10_000)...)
          try expect(await query.page(limit: 20).entries.count == 20)
        },
      ])
  }

  private func listings() async throws {
    func listing<Items: AsyncSequence>(_ name: String, _ items: @escaping @Sendable () -> Items)
      -> Operation
    where Items.AsyncIterator: SendableMetatype, Items: SendableMetatype {
      Operation(name, items: Invoice.count) { _ in
        var count = 0
        for try await _ in items() { count += 1 }
        try expect(count == Invoice.count)
      }
    }
    try await table.compare(
      callers: 1, listing("a listed key") { cluster.keys(of: Invoice.self) },
      [
        listing("a scanned state") { cluster.states(of: Invoice.self) },
        listing("a key in an index's order") { cluster.keys(orderedBy: Invoice.byNumber) },
        listing("a state in an index's order") { cluster.states(orderedBy: Invoice.byNumber) },
        Operation("a counted key", items: Invoice.count) { _ in
          try expect(await cluster.keys(orderedBy: Invoice.byNumber).count() == Invoice.count)
        },
      ])
  }

  private func largeValues() async throws {
    func write(_ name: String, _ value: Large) -> Operation {
      Operation("a write of 100 KB: \(name)") {
        try await cluster.actor(Document.self, "\(name) \($0 % 4)").store(value)
      }
    }
    func read(_ name: String, _ value: Large) async throws -> Operation {
      let document = cluster.actor(Document.self, name)
      try await document.store(value)
      try expect(await document.content() == value)
      return Operation("a read of 100 KB: \(name)") { _ in
        try expect(await document.content() != nil)
      }
    }
    try await table.compare(callers: 4, write("String", Large.plain), Large.others.map(write))
    var reads: [Operation] = []
    for (name, value) in Large.others { reads.append(try await read(name, value)) }
    try await table.compare(callers: 4, read("String", Large.plain), reads)
  }
}

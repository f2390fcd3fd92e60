import CycladesClient
import CycladesServer
import CycladesTransport
import Testing

@testable import CycladesJobs
@testable import CycladesJobsTests

@Suite("Exports while the layout changes", .timeLimit(.minutes(2)), .serialized)
struct ExportTests {
  private static let keyCount = 400

  /// A node whose shards split and merge only when the test says so.
  private struct Store {
    let client: StoreClient
    let address: SocketAddress
    let executor: ReactorExecutor

    func shards() async throws -> [StatusReport.Shard] {
      try await StatusReport.fetch(from: address).shards.sorted { $0.firstSlot < $1.firstSlot }
    }

    /// Repeats a change, which is refused while an earlier one runs, until there are so many shards.
    func change(_ words: String..., until count: Int) async throws {
      while try await shards().count != count {
        let reply = try? await client.send(
          StoreCommand("CYCLADES", arguments: (["NODES"] + words).map { Array($0.utf8) }))
        for _ in 0..<(reply == nil ? 1 : 300) {
          guard try await shards().count != count else { break }
          try await Task.sleep(for: .milliseconds(20))
        }
      }
    }

    func mergeAll() async throws {
      try await change("AUTO", "ON", until: 1)
      _ = try await client.send("CYCLADES", "NODES", "AUTO", "OFF")
      while try await StatusReport.fetch(from: address).hasAutomaticShards == true {
        try await Task.sleep(for: .milliseconds(5))
      }
    }

    /// Runs an export, and `change` once: before the first request that `isDue` selects.
    func export(
      isConsistent: Bool, before isDue: ([String]) -> Bool, _ change: () async throws -> Void
    ) async throws -> [ClusterExport.Copy] {
      var export = ClusterExport(through: address, isConsistent: isConsistent, now: .current())
      var (links, answers, hasChanged) = (ExportLinks(executor), [ClusterExport.Answer](), false)
      while true {
        switch export.advance(answers, now: .current()).1 {
        case .ask(let requests, let timeout):
          if !hasChanged, requests.contains(where: { isDue($0.words) }) {
            hasChanged = true
            try await change()
          }
          answers = await links.ask(requests, within: timeout)
        case .retry(let delay, _):
          (links, answers) = (ExportLinks(executor), [])
          try await Task.sleep(for: delay)
        case .finish(let copies):
          #expect(hasChanged && copies.reduce(0) { $0 + $1.keyCount } == ExportTests.keyCount)
          return copies
        case .fail(let cause): throw CopyUnavailable(cause: cause)
        }
      }
    }
  }

  private func withShards(_ count: Int, _ body: (Store) async throws -> Void) async throws {
    try await withStore(shards: count, spareShards: 2) { client, server, _ in
      _ = await client.sendAll((0..<Self.keyCount).map { StoreCommand("SET", "k\($0)", "v") })
      try await withReactors(logger: quiet) { reactors in
        let address = try SocketAddress(parsing: server)
        try await body(Store(client: client, address: address, executor: reactors.next()))
      }
    }
  }

  @Test("a merge between the survey and the hold is retried with the new layout")
  func mergeBeforeHold() async throws {
    try await withShards(2) { store in
      let copies = try await store.export(
        isConsistent: true, before: { $0.last == "HOLD" }, store.mergeAll)
      #expect(copies.map(\.slots) == [0..<16384])
    }
  }

  @Test("copies that have begun outlast a merge")
  func mergeWhileReading() async throws {
    try await withShards(2) { store in
      let copies = try await store.export(
        isConsistent: true, before: { $0.last == "NEXT" }, store.mergeAll)
      #expect(copies.map(\.slots) == [0..<8192, 8192..<16384])
    }
  }

  @Test("the only shard may split before or while it is read", arguments: ["16383", "NEXT"])
  func splitOfOnlyShard(lastWord: String) async throws {
    try await withShards(1) { store in
      let copies = try await store.export(isConsistent: true, before: { $0.last == lastWord }) {
        try await store.change("SPLIT", "0", until: 2)
      }
      #expect(copies.count == (lastWord == "NEXT" ? 1 : 2))
    }
  }

  @Test("shard by shard, a merged shard supersedes the copy of its part")
  func superseded() async throws {
    try await withShards(2) { store in
      let copies = try await store.export(
        isConsistent: false, before: { $0.last == "16383" }, store.mergeAll)
      #expect(copies.map(\.slots) == [0..<16384] && !copies[0].overlaps)
    }
  }

  @Test("shard by shard, only the slots that are lacking are taken from a shard that overlaps")
  func overlapping() async throws {
    try await withShards(2) { store in
      let copies = try await store.export(isConsistent: false, before: { $0.last == "16383" }) {
        // It is in slot 3300, whose shard is then too large to be merged.
        _ = try await store.client.send("SETRANGE", "b", "13000000", "x")
        try await store.change("SPLIT", "0", until: 3)
        try await store.change("AUTO", "ON", until: 2)
      }
      #expect(copies.map(\.slots) == [0..<8192, 8192..<16384])
      #expect(copies.map(\.overlaps) == [false, true])
    }
  }

  @Test("the parts of a job's output are in slot order, whatever the IDs of their shards")
  func partsInSlotOrder() async throws {
    try await withShards(1) { store in
      for count in 2...3 { try await store.change("SPLIT", "0", until: count) }
      let all = StoreWriting.Shard(firstSlot: 0, lastSlot: 16383, session: 0)
      var link = ShardLink(toShardOf: 0, through: ["\(store.address)"], on: store.executor)
      var parts: [StoreWriting.Shard] = []
      try await link.divide(all) { parts.append(try await $0.beginSession(in: $1)) }
      #expect(parts.map(\.firstSlot) == [0, 4096, 8192])
    }
  }
}

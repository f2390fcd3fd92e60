import CycladesClient
import CycladesServer
import CycladesTransport
import Foundation
import Glibc
import Synchronization
import Testing

@testable import CycladesJobs
@testable import CycladesMapReduce
@testable import CycladesJobsTests

@Suite("Parts in a store", .timeLimit(.minutes(2)), .serialized)
struct StoreOutputTests {
  /// A part with the same value for the key of each number, as long as there are bytes to it.
  private func part(
    _ numbers: Range<Int>, of shard: Int, _ store: StoreParts, valueBytes: Int = 1
  ) throws -> KeptPart {
    let part = try KeptPart(in: "/tmp")
    let value = [UInt8](repeating: UInt8(ascii: "v"), count: valueBytes)
    var bytes: [UInt8] = []
    func fourBytes(_ count: Int) -> [UInt8] {
      (0..<4).map { UInt8(truncatingIfNeeded: count >> (8 * $0)) }
    }
    for number in numbers {
      let key = Array("k\(number)".utf8)
      guard store.partition(ofKey: RawSpan(_elements: key.span)) == shard else { continue }
      bytes += fourBytes(4 + key.count + value.count) + fourBytes(key.count) + key + value
    }
    try unsafe bytes.withUnsafeBytes { try unsafe part.append($0) }
    return part
  }

  private func write(_ part: KeptPart, _ shard: Int, _ store: StoreParts) async throws {
    try await withCheckedThrowingContinuation { continuation in
      store.write(part, partition: shard) { continuation.resume(with: $0) }
    }
  }

  @Test("a record is written once, however many write it and whoever changes it meanwhile")
  func once() async throws {
    try await withStore { client, server, _ in
      try await withReactors(logger: quiet) { reactors in
        let place = StorePlace(servers: [server], prefix: "out:")
        let output = try await StoreOutput.begin(at: place, overwrites: false, on: reactors.next())
        let store = try StoreParts(output.description)
        for shard in output.writing.shards.indices {
          let part = try part(0..<20_000, of: shard, store)
          async let first: Void = write(part, shard, store)
          async let second: Void = write(part, shard, store)
          _ = try await (first, second)
        }
        #expect(try await client.getString("out:k7") == "v")
        #expect(try await client.send("DBSIZE").integer == 20_001)
        try await client.set("out:k7", "changed")
        _ = try await client.delete("out:k8")
        // A worker that was stopped for long goes on.
        for shard in output.writing.shards.indices {
          try await write(part(0..<20_000, of: shard, store), shard, store)
        }
        #expect(try await client.getString("out:k7") == "changed")
        #expect(try await client.getString("out:k8") == nil)
        #expect(try await client.getString("out:_SUCCESS") == nil)
        try await output.complete(job: "words")
        #expect(try await client.getString("out:_SUCCESS") == "words")
        #expect(try await client.getString("out:_JOB") == nil)
      }
    }
  }

  @Test("whoever writes to the same place ends what a job that was there before may do")
  func takenOver() async throws {
    try await withStore { client, server, _ in
      try await withReactors(logger: quiet) { reactors in
        let place = StorePlace(servers: [server], prefix: "out:")
        let executor = reactors.next()
        let old = try await StoreOutput.begin(at: place, overwrites: false, on: executor)
        let new = try await StoreOutput.begin(at: place, overwrites: true, on: executor)
        let late = try StoreParts(old.description)
        for shard in old.writing.shards.indices {
          try await write(part(0..<100, of: shard, late), shard, late)
        }
        #expect(try await client.send("DBSIZE").integer == 1)
        await #expect {
          try await old.complete(job: "old")
        } throws: { "\($0)".contains("another job has taken over") }
        #expect(await !old.abandon())
        #expect(try await client.getString("out:_JOB") != nil)
        try await new.complete(job: "new")
        #expect(try await client.getString("out:_SUCCESS") == "new")
        #expect(try await client.send("DBSIZE").integer == 1)
      }
    }
  }

  @Test("a place with a key in it, or with a job that lives, is taken only to be overwritten")
  func occupied() async throws {
    try await withStore { client, server, _ in
      try await withReactors(logger: quiet) { reactors in
        // The prefix is no pattern.
        let place = StorePlace(servers: [server], prefix: "o[u]t*:")
        let executor = reactors.next()
        func begin(overwriting: Bool = false) async throws -> StoreOutput {
          try await StoreOutput.begin(at: place, overwrites: overwriting, on: executor)
        }
        try await client.set("out:", "v")
        let first = try await begin()
        let heartbeat = Task(executorPreference: executor) { await first.keepAlive() }
        await #expect {
          try await begin()
        } throws: { "\($0)".contains("another job is writing to") }
        heartbeat.cancel()
        try await client.set("o[u]t*:k", "v")
        // As if it had been silent for long: it is gone, and what is there is its own.
        _ = try await client.send("PEXPIRE", "o[u]t*:_JOB", "\(StoreOutput.markerTTL - 60_000)")
        let second = try await begin()
        await #expect(throws: MapReduceError.self) { try await first.complete(job: "first") }
        #expect(await second.abandon(), "a key is left")
        try await begin().complete(job: "third")
        #expect(try await client.getString("o[u]t*:k") == "v")
        await #expect {
          try await begin()
        } throws: { "\($0)".contains("holds the output of an earlier job") }
        // A job that may replace the keys of others does not make them its own.
        _ = try await client.send("DEL", "o[u]t*:_SUCCESS")
        await (try begin(overwriting: true)).abandon()
        await #expect {
          try await begin()
        } throws: { "\($0)".contains("is not empty: found key 'o[u]t*:k'") }
      }
    }
  }

  /// Waits for what changes by itself.
  private func wait(_ what: String, until isSo: () async throws -> Bool) async throws {
    let deadline = ContinuousClock.now + .seconds(30)
    while try await !isSo() {
      try #require(ContinuousClock.now < deadline, "\(what)")
      try await Task.sleep(for: .milliseconds(5))
    }
  }

  /// Splits shards of a store, one after the other.
  private func split(_ shards: ClosedRange<Int>, _ client: StoreClient, _ server: String)
    async throws
  {
    func count() async throws -> Int {
      try await StatusReport.fetch(from: try SocketAddress(parsing: server)).shards.count
    }
    for shard in shards {
      let before = try await count()
      _ = try await client.send("CYCLADES", "NODES", "SPLIT", "\(shard)")
      try await wait("shard \(shard) is split") { try await count() > before }
    }
  }

  /// Waits until a store has so many keys; those that a split has moved are counted twice for a moment.
  private func expect(keys: Int, _ client: StoreClient) async throws {
    try await wait("there are \(keys) keys") { try await client.send("DBSIZE").integer == keys }
  }

  @Test("a record is written once, also when its shard is split before, while or after it is")
  func split() async throws {
    try await withStore(spareShards: 4) { client, server, _ in
      try await withReactors(logger: quiet) { reactors in
        let place = StorePlace(servers: [server], prefix: "out:")
        let output = try await StoreOutput.begin(at: place, overwrites: false, on: reactors.next())
        let store = try StoreParts(output.description)
        try await split(0...0, client, server)
        // Some 15 batches each.
        let parts = try (0..<3).map { try part(0..<30_000, of: $0, store, valueBytes: 1000) }
        async let splitting: Void = split(1...2, client, server)
        try await withThrowingTaskGroup(of: Void.self) { group in
          for shard in parts.indices {
            for _ in 0..<2 { group.addTask { try await write(parts[shard], shard, store) } }
          }
          try await group.waitForAll()
        }
        try await splitting
        let keys = (0..<30_000).map { "k\($0)" }
          .filter { store.partition(ofKey: RawSpan(_elements: Array($0.utf8).span)) < 3 }
        try await expect(keys: keys.count + 1, client)
        // What was removed since is not written again, on either side of a split.
        let removals = await client.sendAll(keys.map { StoreCommand("DEL", "out:" + $0) })
        #expect(try removals.allSatisfy { try $0.get().integer == 1 })
        try await split(0...0, client, server)
        for shard in parts.indices { try await write(parts[shard], shard, store) }
        try await expect(keys: 1, client)
        try await output.complete(job: "words")
      }
    }
  }

  @Test("a job is ended in all the shards into which its own were split", arguments: [true, false])
  func takenOverAfterSplit(usesPlainPort: Bool) async throws {
    try await withStore(spareShards: 2) { client, server, _ in
      try await withReactors(logger: quiet) { reactors in
        let report = try await StatusReport.fetch(from: try SocketAddress(parsing: server))
        let address = usesPlainPort ? try #require(report.nodes[0].plainAddress) : server
        let place = StorePlace(servers: [address], prefix: "out:")
        let old = try await StoreOutput.begin(at: place, overwrites: false, on: reactors.next())
        for _ in 0..<2 { try await split(0...0, client, server) }
        let new = try await StoreOutput.begin(at: place, overwrites: true, on: reactors.next())
        let late = try StoreParts(old.description)
        // Their first keys are in different shards.
        for first in stride(from: 0, to: 1000, by: 50) {
          try await write(part(first..<first + 50, of: 0, late), 0, late)
        }
        #expect(
          try await client.sendAll((0..<1000).map { StoreCommand("EXISTS", "out:k\($0)") })
            .allSatisfy { try $0.get().integer == 0 })
        try await new.complete(job: "new")
      }
    }
  }

  @Test("jobs begin, and end those before them, also in the middle of a split")
  func takenOverWhileSplit() async throws {
    try await withStore(spareShards: 6) { client, server, _ in
      try await withReactors(logger: quiet) { reactors in
        let place = StorePlace(servers: [server], prefix: "out:")
        let executor = reactors.next()
        let isOver = Atomic(false)
        async let splitting: Void = {
          defer { isOver.store(true, ordering: .relaxed) }
          try await split(0...5, client, server)
        }()
        var output = try await StoreOutput.begin(at: place, overwrites: false, on: executor)
        func writeAll() async throws {
          let store = try StoreParts(output.description)
          for shard in output.writing.shards.indices {
            try await write(part(0..<200, of: shard, store), shard, store)
          }
        }
        let keys = (0..<200).map { "out:k\($0)" }
        func count() async throws -> Int {
          try await client.sendAll(keys.map { StoreCommand("EXISTS", $0) })
            .reduce(0) { try $0 + ($1.get().integer ?? 0) }
        }
        while !isOver.load(ordering: .relaxed) {
          let new = try await StoreOutput.begin(at: place, overwrites: true, on: executor)
          try await writeAll()
          #expect(try await count() == 0, "a job that was ended wrote something")
          output = new
        }
        try await splitting
        try await writeAll()
        #expect(try await count() == 200)
        try await output.complete(job: "words")
      }
    }
  }

  /// Counts words into the store with two worker processes, and looks at what is there then.
  private func countWords(
    _ client: StoreClient, _ server: String, _ folder: URL, _ faultInjections: [FaultInjection]
  ) async throws {
    let text = (0..<60_000).map { "w\($0 % 5000) x\n" }.joined()
    try text.write(to: folder.appending(path: "text"), atomically: true, encoding: .utf8)
    var job = JobConfiguration(
      job: "wordcount", inputs: [folder.path + "/text"], output: "redis://\(server)/count:")
    job.workers = 2
    job.splitBytes = 1 << 16
    job.faultInjections = faultInjections
    let launch = WorkerLaunch(program: program, arguments: ["mapreduce", "worker"])
    let jobs = JobRegistry.builtin.withStores
    let summary = try await MapReduce.withStore(job, jobs: jobs, logger: quiet) {
      try MapReduce.run($0, jobs: jobs, launch: launch, logger: quiet)
    }
    #expect(summary.outputRecords == 5001 && summary.reduceTasks == 16)
    #expect(try await client.getString("count:x") == "60000")
    let counts = await client.sendAll((0..<5000).map { StoreCommand("GET", "count:w\($0)") })
    #expect(try counts.allSatisfy { try $0.get().bytes == Array("12".utf8) })
  }

  @Test(
    "workers write the parts that they made, also when one of them is killed", arguments: [3, 12])
  func workers(killedAfter mapsDone: Int) async throws {
    try await withStore { client, server, folder in
      try await countWords(
        client, server, folder, [FaultInjection(worker: 1, mapsDone: mapsDone, signal: SIGKILL)])
      #expect(try await client.send("DBSIZE").integer == 5002)
    }
  }

  @Test("workers write into shards that are split during the job")
  func splitUnderWorkers() async throws {
    try await withStore(spareShards: 4) { client, server, folder in
      async let splitting: Void = {
        // Since then the job knows how many shards there are.
        try await wait("the job begins") { try await client.getString("count:_JOB") != nil }
        try await split(3...6, client, server)
      }()
      try await countWords(client, server, folder, [])
      try await splitting
      try await expect(keys: 5002, client)
    }
  }
}

/// The `cyclades` executable that was built beside the tests.
private let program: String = {
  let maps = (try? String(contentsOfFile: "/proc/self/maps", encoding: .utf8)) ?? ""
  let bundle = maps.split(separator: "\n").first { $0.hasSuffix(".xctest") } ?? ""
  let path = bundle.firstIndex(of: "/").map { bundle[$0...] } ?? ""
  return path.split(separator: "/", omittingEmptySubsequences: false).dropLast()
    .joined(separator: "/") + "/cyclades"
}()

import CycladesClient
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesJobs
@testable import CycladesMapReduce

let quiet = Logger(label: "tests") { _ in SwiftLogNoOpLogHandler() }

/// A cluster of one node, and a folder, both gone after `body`.
func withStore(
  shards: Int = 16, spareShards: Int = 0, announcedPlainPort: UInt16? = nil,
  _ body: (_ client: StoreClient, _ server: String, _ folder: URL) async throws -> Void
) async throws {
  let folder = FileManager.default.temporaryDirectory
    .appending(path: "cyclades-test-\(UUID().uuidString)")
  try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
  defer { try? FileManager.default.removeItem(at: folder) }
  var configuration = StoreServerConfiguration(
    node: NodeID(1), peers: [NodeID(1): .loopback()], directory: folder.path + "/data")
  configuration.shards = shards
  // Once a test makes shards automatic, they merge at once.
  (configuration.scaling.interval, configuration.scaling.coldIntervals) = (.milliseconds(50), 2)
  configuration.spareShards = spareShards
  configuration.announcedPlainPort = announcedPlainPort
  let server = StoreServer(configuration, logger: quiet)
  try server.start()
  let address = try #require(server.addresses?.cluster)
  let client = try await StoreClient.connect(to: ["\(address)"], logger: quiet)
  do {
    try await body(client, "\(address)", folder)
  } catch {
    await client.close()
    await server.stop()
    throw error
  }
  await client.close()
  await server.stop()
}

private func run(_ job: JobConfiguration, _ jobs: JobRegistry = .builtin) async throws -> JobSummary
{
  var jobs = jobs.withStores
  jobs.register(StoreJoin.self)
  return try await MapReduce.withStore(job, jobs: jobs, logger: quiet) {
    try MapReduce.run($0, jobs: jobs, logger: quiet)
  }
}

@Suite("Keys of a store as input and output", .timeLimit(.minutes(2)), .serialized)
struct StoreTests {
  @Test("places are read as they are written")
  func places() throws {
    let place = try #require(StorePlace("redis://a:1,b:2/user:x/y"))
    #expect(place.servers == ["a:1", "b:2"] && place.prefix == "user:x/y")
    #expect(place.description == "redis://a:1,b:2/user:x/y")
    #expect(StorePlace("redis://a:1")?.prefix == "")
    #expect(StorePlace("folder/file") == nil)
  }

  @Test("words of values are counted into other keys, and again with the same outcome")
  func wordCount() async throws {
    try await withStore { client, server, folder in
      for number in 0..<500 { try await client.set("text:\(number)", "all w\(number % 7)") }
      try await client.set("else", "not this")
      _ = try await client.send("HSET", "text:hash", "field", "nor this")
      var job = JobConfiguration(
        job: "wordcount", inputs: ["redis://\(server)/text:"], output: "redis://\(server)/count:")
      await #expect { try await run(job) } throws: { "\($0)".contains("not strings") }
      job.badRecordLimit = 1
      let summary = try await run(job)
      #expect(summary.inputFiles == 16 && summary.outputRecords == 508)
      #expect(try await client.getString("count:all") == "500")
      #expect(try await client.getString("count:w0") == "72")
      // The record is the key without its prefix, and the value.
      #expect(try await client.getString("count:17") == "1")
      #expect(try await client.getString("count:not") == nil)
      #expect(try await client.getString("count:_SUCCESS") == "wordcount")
      await #expect {
        try await run(job)
      } throws: { "\($0)".contains("holds the output of an earlier job") }
      job.overwrites = true
      #expect(try await run(job).outputRecords == 508)
      #expect(try await client.getString("count:all") == "500")
      // Output is input: neither the marker nor other keys are in it.
      let again = JobConfiguration(
        job: "wordcount", inputs: ["redis://\(server)/count:"], output: folder.path + "/out")
      #expect(try await run(again).pairs == 2 * 508)
      #expect(try MapReduce.lines(of: folder.path + "/out").contains("all\t1"))
    }
  }

  @Test("a job that wrote into a store leaves no thread behind")
  func threadsEnd() async throws {
    func writerThreads() throws -> Set<String> {
      let threads = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")
      return Set(threads).filter {
        (try? String(contentsOfFile: "/proc/self/task/\($0)/comm", encoding: .utf8)) == "parts-0\n"
      }
    }
    try await withStore { client, server, _ in
      try await client.set("in:a", "b")
      let before = try writerThreads()
      let job = JobConfiguration(
        job: "wordcount", inputs: ["redis://\(server)/in:"], output: "redis://\(server)/out:")
      #expect(try await run(job).outputRecords == 2)
      let deadline = ContinuousClock.now + .seconds(30)
      while try !writerThreads().isSubset(of: before) {
        try #require(ContinuousClock.now < deadline, "the thread that wrote the parts still runs")
        try await Task.sleep(for: .milliseconds(5))
      }
    }
  }

  @Test("lines are joined with values, and every key is written")
  func join() async throws {
    try await withStore { client, server, folder in
      for number in 0..<50 { try await client.set("customer:\(number)", "name \(number)") }
      let orders = (0..<300).map { "order\($0),\($0 % 60)" }.joined(separator: "\n")
      try orders.write(to: folder.appending(path: "orders.csv"), atomically: true, encoding: .utf8)
      let job = try JobConfiguration(
        StoreJoin.self, .init(field: 1, separator: ","),
        inputs: [folder.path + "/orders.csv", "redis://\(server)/customer:"],
        output: folder.path + "/joined")
      let summary = try await run(job)
      let lines = try MapReduce.lines(of: folder.path + "/joined")
      #expect(lines.count == 300 && summary.counters["lines without a value"] == 50)
      #expect(lines.contains("17\torder77,17\tname 17"))
      #expect(lines.contains("55\torder55,55\t"))
    }
  }

  @Test("lines are joined with the values of several places, and values with none")
  func joinPlaces() async throws {
    try await withStore { client, server, folder in
      for (key, value) in [("a:1", "one"), ("b:1", "uno"), ("b:2", "due"), ("b:4", "quattro")] {
        try await client.set(key, value)
      }
      try "1\n2\n3\n".write(
        to: folder.appending(path: "lines"), atomically: true, encoding: .utf8)
      let job = try JobConfiguration(
        StoreJoin.self, .init(field: 0),
        inputs: [folder.path + "/lines"] + ["a:", "b:"].map { "redis://\(server)/\($0)" },
        output: folder.path + "/joined")
      #expect(try await run(job).counters["lines without a value"] == 1)
      #expect(
        try MapReduce.lines(of: folder.path + "/joined").sorted()
          == ["1\t1\tone", "1\t1\tuno", "2\t2\tdue", "3\t3\t"])
    }
  }

  @Test("keys of a job that writes, or did not end, are no input, and a prefix has some keys")
  func incompletePlace() async throws {
    try await withStore { client, server, folder in
      try await withReactors(logger: quiet) { reactors in
        let job = JobConfiguration(
          job: "wordcount", inputs: ["redis://\(server)/w:"], output: folder.path + "/out")
        await #expect { try await run(job) } throws: { "\($0)".contains("has no keys") }
        let place = StorePlace(servers: [server], prefix: "w:")
        let output = try await StoreOutput.begin(at: place, overwrites: false, on: reactors.next())
        try await client.set("w:a", "1")
        await #expect {
          try await run(job)
        } throws: { "\($0)".contains("a running or unfinished job") }
        try await output.complete(job: "wordcount")
        #expect(try await run(job).outputRecords == 2)
      }
    }
  }

  @Test("a node that is alone is used at the address that its user knows")
  func addressOfOne() async throws {
    // Nobody listens there.
    try await withStore(announcedPlainPort: 1) { client, server, folder in
      try await client.set("in:a", "b")
      let job = JobConfiguration(
        job: "wordcount", inputs: ["redis://\(server)/in:"], output: "redis://\(server)/out:")
      #expect(try await run(job).outputRecords == 2)
      #expect(try await client.getString("out:b") == "1")
    }
  }

  @Test("a job that waits for a shard ends when it is asked to")
  func cancelledWait() async throws {
    var export: ShardExport?
    try await withStore { _, server, _ in
      export = try await ShardExport(through: try SocketAddress(parsing: server))
    }
    // The server is gone.
    let cluster = try #require(export)
    let cancellation = JobCancellation()
    cancellation.cancel()
    await #expect {
      try await withReactors(logger: quiet) { reactors in
        _ = try await cluster.copy(
          isConsistent: true, on: reactors.next(), waiting: { _ in try cancellation.check() },
          { _, _ in })
      }
    } throws: { ($0 as? MapReduceError)?.code == .cancelled }
  }

  @Test("records of two places differ in their path")
  func paths() async throws {
    try await withStore { client, server, folder in
      try await client.set("a/b:1", "x")
      try await client.set("c:1", "y")
      let job = JobConfiguration(
        job: "index", inputs: ["a/b:", "c:"].map { "redis://\(server)/\($0)" },
        output: folder.path + "/out")
      _ = try await run(job)
      let lines = try MapReduce.lines(of: folder.path + "/out")
      #expect(lines.contains { $0.hasPrefix("x\t") && $0.contains("/0-a_b:/shard-") })
      #expect(lines.contains { $0.hasPrefix("y\t") && $0.contains("/1-c:/shard-") })
    }
  }

  @Test("a job that fails, or gives a key two values, writes nothing")
  func nothingPartial() async throws {
    try await withStore { client, server, folder in
      try "a 1\na 2\nb 3\n".write(
        to: folder.appending(path: "lines"), atomically: true, encoding: .utf8)
      var jobs = JobRegistry.builtin
      jobs.register(Twice.self)
      for name in ["twice", "failing"] {
        jobs.register(Failing.self)
        let job = JobConfiguration(
          job: name, inputs: [folder.path + "/lines"], output: "redis://\(server)/out:")
        await #expect(throws: MapReduceError.self) { try await run(job, jobs) }
      }
      #expect(try await client.send("DBSIZE").integer == 0)
    }
  }

  @Test("a job that fails leaves the output of an earlier one whole")
  func earlierOutput() async throws {
    try await withStore { client, server, folder in
      try "b 1\n".write(to: folder.appending(path: "lines"), atomically: true, encoding: .utf8)
      var jobs = JobRegistry.builtin
      jobs.register(Failing.self)
      let job = JobConfiguration(
        job: "wordcount", inputs: [folder.path + "/lines"], output: "redis://\(server)/out:")
      _ = try await run(job, jobs)
      await #expect(throws: MapReduceError.self) {
        try await run(job.with(job: "failing"), jobs)
      }
      #expect(try await client.getString("out:_SUCCESS") == "wordcount")
      #expect(try await client.send("DBSIZE").integer == 3)
    }
  }

  @Test("copies that a killed process left behind are removed, those of a living one are not")
  func staging() throws {
    let parent = FileManager.default.temporaryDirectory
      .appending(path: "cyclades-test-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: parent, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: parent) }
    let living = try StagingFolder(in: parent.path)
    let dead = parent.appending(path: "cyclades-store-dead")
    try FileManager.default.createDirectory(at: dead, withIntermediateDirectories: true)
    for name in ["lock", "shard-0"] {
      try "x".write(to: dead.appending(path: name), atomically: true, encoding: .utf8)
    }
    let next = try StagingFolder(in: parent.path)
    func names() throws -> Set<String> {
      Set(
        try FileManager.default.contentsOfDirectory(atPath: parent.path).map {
          "\(parent.path)/\($0)"
        })
    }
    #expect(try names() == [living.path, next.path])
    living.remove()
    next.remove()
    #expect(try names() == [])
  }

  @Test("bytes of any kind go in and out where records are length-prefixed")
  func anyBytes() async throws {
    try await withStore { client, server, _ in
      let key = Array("in:".utf8) + [0, 9, 10, 255]
      try await client.set(key, [10, 0, 9] as [UInt8])
      var jobs = JobRegistry()
      jobs.register(Copy.self)
      jobs.register(Twice.self)
      let job = JobConfiguration(
        job: "copy", inputs: ["redis://\(server)/in:"], output: "redis://\(server)/out:")
      _ = try await run(job, jobs)
      #expect(try await client.get(Array("out:".utf8) + [0, 9, 10, 255]) == [10, 0, 9])
      await #expect {
        try await run(job.with(job: "twice"), jobs)
      } throws: { "\($0)".contains("has a tab or a newline") }
    }
  }

  @Test("a store that does not answer is named")
  func unreachable() async throws {
    let job = JobConfiguration(
      job: "wordcount", inputs: ["redis://127.0.0.1:1/x"], output: "/nowhere/out")
    await #expect {
      try await run(job)
    } throws: { "\($0)".contains("redis://127.0.0.1:1/x") }
  }
}

extension JobConfiguration {
  fileprivate func with(job: String) -> JobConfiguration {
    var copy = self
    copy.job = job
    copy.overwrites = true
    return copy
  }
}

/// Writes each pair it reads.
private struct Copy: ReducingJob {
  static let name = "copy"
  static let records = RecordFormat.lengthPrefixed
  init(arguments: [String]) {}
  func map(_ record: RawSpan, into output: inout Emitter<ByteString, ByteString>) {
    record.withPair { output.emit($0, ByteString($1.copied())) }
  }
  func reduce(
    _ key: ByteString, _ values: inout Values<ByteString>, into output: inout ReduceOutput
  ) throws {
    while let value = try values.next() { output.emit(value) }
  }
}

/// Gives every key as many values as it has.
private struct Twice: ReducingJob {
  static let name = "twice"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, ByteString>) {
    output.emit(line.extracting(first: 1), ByteString(line.copied()))
  }
  func reduce(
    _ key: ByteString, _ values: inout Values<ByteString>, into output: inout ReduceOutput
  ) throws {
    while let value = try values.next() { output.emit(value) }
  }
}

/// Throws on its last line.
private struct Failing: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "failing"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) throws {
    guard line.copied().first != UInt8(ascii: "b") else { throw MapReduceError(.job, "no b") }
    output.emit(line, 1)
  }
}

import CycladesActors
import CycladesOperations
import Foundation
import Logging
import Testing

@testable import CycladesTools

distributed actor AmountBill: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var amount = 0 }
  static let typeName = "Bill"
  var state = State()

  distributed func issue(_ cents: Int) { state.amount = cents }
}

distributed actor CentsBill: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var cents = 0 }
  static let typeName = "Bill"
  static let stateCodec = StateCodec<State>.codable().migrating(from: AmountBill.State.self) {
    State(cents: $0.amount)
  }
  var state = State()

  distributed func issue(_ cents: Int) { state.cents = cents }
}

distributed actor Journal: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var title = "", memos = DurableArray<String>() }
  struct Refusal: Error, CustomStringConvertible { let description: String }
  var state = State()

  distributed func post(count: Int, bytes: Int) {
    state.memos.append(
      contentsOf: repeatElement(String(repeating: "m", count: bytes), count: count))
  }

  distributed func rename(_ title: String) async throws {
    state.title = title
    try await schedule(title, after: .seconds(600)) { try await $0.refuse(title) }
    try await send(to: Journal.self, key) { try await $0.refuse(title) }
  }

  distributed func refuse(_ text: String) throws { throw Refusal(description: text) }
}

/// Keeps the messages of a node.
private struct Notices: LogHandler {
  let keep: @Sendable (String) -> Void
  var metadata: Logger.Metadata = [:]
  var logLevel = Logger.Level.notice

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) { keep("\(event.message) \(event.metadata ?? [:])") }
}

/// What `export` and `actor show` make of an app's actors.
@Suite final class ActorDataTests {
  private let folder = NSTemporaryDirectory() + "cyclades-actor-data-\(UUID())"
  private let log = AsyncStream<String>.makeStream()

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  private func start(_ type: any DurableActor.Type, appVersion: Int = 1) async throws
    -> ActorCluster
  {
    var configuration = ReplicatedConfiguration(
      cluster: "data", node: 1, peers: [1: "127.0.0.1:0"], directory: folder + "/data")
    configuration.logger = Logger(label: "node") { [log] _ in Notices { log.continuation.yield($0) }
    }
    var options = ActorOptions()
    options.shards = 2
    options.appVersion = appVersion
    return try await ActorCluster.start(configuration, actors: [type], options: options)
  }

  /// The lines of each file.
  private func export(_ cluster: ActorCluster, checksForms: Bool = true) async throws -> [String:
    [Substring]]
  {
    let (backup, output) = ("\(folder)/\(UUID())", "\(folder)/\(UUID())")
    try await cluster.backUp(to: backup)
    try FileManager.default.createDirectory(atPath: output, withIntermediateDirectories: true)
    let opened = try AppBackup(path: backup)
    let forms = checksForms ? FormCheck(appVersion: opened.manifest.cut.appVersion) : nil
    return try ExportTables(in: output, forms: forms).write(opened) { _ in }.keys.reduce(into: [:])
    {
      let bytes = try Data(contentsOf: URL(filePath: "\(output)/\($1)"))
      $0[$1] = String(decoding: bytes, as: UTF8.self).utf8.split(separator: 10).map {
        Substring($0)
      }
    }
  }

  @Test func anExportRefusesMixedForms() async throws {
    let old = try await start(AmountBill.self)
    for key in ["a", "b"] { try await old.actor(AmountBill.self, key).issue(100) }
    await old.stop()
    let cluster = try await start(CentsBill.self, appVersion: 2)
    try await cluster.actor(CentsBill.self, "c").issue(100)
    while try await cluster.status().appVersion != 2 {
      try await Task.sleep(for: .milliseconds(20))
    }
    let error = await #expect(throws: CommandFailure.self) { try await self.export(cluster) }
    #expect(error?.description.contains("`finishMigration`") == true)
    #expect(
      try await export(cluster, checksForms: false)["Bill.jsonl"]?.count { $0.contains("amount") }
        == 2)
    try await cluster.finishMigration(of: CentsBill.self)
    #expect(
      try await export(cluster)["Bill.jsonl"]?.count { $0.hasSuffix(#"{"cents":100}}"#) } == 3)
    await cluster.stop()
  }

  @Test func aLargeActorLeavesItsEntriesToRowsOfTheirOwn() async throws {
    let cluster = try await start(Journal.self)
    for _ in 0..<3 {
      try await cluster.actor(Journal.self, "large").post(count: 11, bytes: 1 << 20)
    }
    try await cluster.actor(Journal.self, "small").post(count: 1, bytes: 1)
    let files = try await export(cluster)
    await cluster.stop()
    #expect(
      files["Journal.jsonl"]?.sorted() == [
        #"{"type":"Journal","key":"large","state":{"memos":"33 entries in _entries.jsonl","title":""}}"#,
        #"{"type":"Journal","key":"small","state":{"memos":["m"],"title":""}}"#,
      ])
    #expect(files["_entries.jsonl"]?.count == 33)
    let head = #"{"type":"Journal","key":"large","collection":"memos","index":32,"entry":"mm"#
    #expect(files["_entries.jsonl"]?.last?.hasPrefix(head) == true)
  }

  @Test func anActorsTextStaysTextAndAnEditIsLogged() async throws {
    let (cluster, text) = (try await start(Journal.self), "\u{1B}[2J\u{9B}\u{202E}\r{\",")
    try await cluster.actor(Journal.self, text).rename(text)
    while try await cluster.inspect(Journal.self, text)?.mailbox.first?.lastError == nil {
      try await Task.sleep(for: .milliseconds(20))
    }
    let found = try #require(try await cluster.storedActor(type: "Journal", key: text))
    let report = try ActorReport(found, hasIDs: true)
    for output in [report.text, report.json] {
      #expect(output.unicodeScalars.allSatisfy { $0 == "\n" || (" "..."~").contains($0) })
    }
    let parsed = try JSONSerialization.jsonObject(with: Data(report.json.utf8)) as? [String: Any]
    #expect((parsed?["state"] as? [String: Any])?["title"] as? String == text)
    #expect(report.text.split(separator: "\n").count == 9)

    let seen = try await cluster.inspect(Journal.self, text)
    try await cluster.edit(Journal.self, text, ifUnchangedSince: seen) { $0.title = "private" }
    await cluster.stop()
    log.continuation.finish()
    let edits = await log.stream.filter { $0.hasPrefix("an actor was edited") }.reduce(into: []) {
      $0.append($1)
    }
    #expect(
      edits.count == 1 && edits.allSatisfy { $0.contains("Journal(") && !$0.contains("private") })
  }
}

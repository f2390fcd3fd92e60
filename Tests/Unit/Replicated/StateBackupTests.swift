import CycladesReplicated
import FoundationEssentials
import Testing

private struct Noted: Codable, NamedEvent {
  static let eventName = "Noted"
  var line: String
}

private struct Journal: ReplicatedState, Codable {
  enum Command: Codable {
    case note(String)
    case remind(String)
    case mark(Int)
  }

  static let appVersion = 2
  var lines: [String] = []
  var mark = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    switch command {
    case .note(let line):
      lines.append(line)
      context.emit(Noted(line: line))
    case .remind(let line): context.schedule(Command.note(line), after: .seconds(1), name: line)
    case .mark(let number): mark = number
    }
    return lines.count
  }
}

private struct EarlierJournal: ReplicatedState, Codable {
  func apply(_ command: Int, _ context: ApplyContext) {}
}

private struct Thermometer: ReplicatedState, Codable {
  static let appVersion = 2
  var degrees = 0

  func apply(_ command: Int, _ context: ApplyContext) {}
}

@Suite(.timeLimit(.minutes(5))) struct StateBackupTests {
  private static let fixtures =
    URL(filePath: #filePath).appending(path: "../../../Fixtures/Backups").standardized.path
  /// What `takeBackup` wrote when format 1 was new.
  private static let fixture = fixtures + "/state-1"

  private func noteOnce(_ journal: Replicated<Journal>) async throws -> Int {
    try await journal.propose(
      .note("handled"), idempotencyKey: "once", lifetime: .seconds(3_000_000_000))
  }

  /// The next deliveries to a handler, which fails at `line`.
  private func deliveries(
    _ count: Int, of journal: Replicated<Journal>, failingAt line: String = ""
  )
    async -> [(line: String, key: String)]
  {
    let (all, next) = AsyncStream<(line: String, key: String)>.makeStream()
    let handler = Task {
      try await journal.handle(Noted.self, name: "mail", backlogMax: 10) { event, key in
        next.yield((event.line, key))
        if event.line == line { throw ReplicationError(.notDone, "not yet") }
      }
    }
    defer { handler.cancel() }
    return await all.prefix(count).reduce(into: []) { $0.append($1) }
  }

  private func takeBackup(_ nodes: Nodes) async throws -> String {
    try await Replicated.withReplica(Journal(), nodes[1]) { journal in
      _ = try await noteOnce(journal)
      try await journal.propose(.note("pending"))
      // The second attempt follows the acknowledgement of the first event.
      _ = await deliveries(3, of: journal, failingAt: "pending")
      try await journal.propose(.remind("timer"))
      try await journal.backUp(to: nodes.folder + "/backup")
      try await journal.propose(.note("too late"))
    }
    return nodes.folder + "/backup"
  }

  @Test(arguments: [false, true])
  func aGroupContinuesFromItsBackup(isStored: Bool) async throws {
    let old = try Nodes(1)
    let new = try Nodes(3, cluster: "copy")
    let backup = isStored ? Self.fixture : try await takeBackup(old)
    defer { withExtendedLifetime(old) {} }
    var journal = try await Replicated.start(Journal(), new[1, knowing: 1], restoringFrom: backup)
    #expect(try await noteOnce(journal) == 1)
    #expect(try await journal.appVersion() == 2)
    #expect(try await journal.whileLeading { $0.value } > 1 << 40)
    try await wait { try await journal.read { $0.lines.count } >= 3 }
    // The skipped positions do not count as the handler's backlog, also after a restart.
    try await journal.propose(.note("new"))
    await journal.stop()
    journal = try await Replicated.start(Journal(), new[1, knowing: 1], restoringFrom: backup)
    try await journal.propose(.mark(1))
    let handled = await deliveries(3, of: journal)
    #expect(handled.map(\.line) == ["pending", "timer", "new"])
    #expect(handled[0].key == "mail:\(EventPosition(index: 2))")
    #expect(handled[2].key == "mail:\(EventPosition(index: 4 + 1 << 44))")

    var joining = new[2, knowing: 2]
    joining.isJoining = true
    let second = try await Replicated.start(Journal(), joining, restoringFrom: "gone")
    try await journal.add(2, at: new.peers[2]!)
    let events = second.events(Noted.self).prefix(4)
    let lines = try await events.reduce(into: []) { $0.append($1.value.line) }
    #expect(lines == ["handled", "pending", "timer", "new"])
    #expect(try await second.read { $0.lines } == lines)
    for replica in [second, journal] { await replica.stop() }
  }

  @Test func shardsAreCutAtOneInstant() async throws {
    let old = try Nodes(1)
    let new = try Nodes(4)
    var configuration = old[1]
    configuration.reactors = 2
    try await Sharded.withNode(Journal(), shards: 4, configuration) { journal in
      try await journal.propose(.note(String(repeating: "x", count: 600_000)), shard: 1)
      let writer = Task {
        for step in 0... { try await journal.propose(.mark(step), shard: step % 4) }
      }
      defer { writer.cancel() }
      try await wait { try await journal.read(shard: 3) { $0.mark > 0 } }
      let (reports, report) = AsyncStream<BackupProgress>.makeStream()
      try await journal.backUp(to: old.folder + "/backup") { report.yield($0) }
      report.finish()
      let all = await reports.reduce(into: []) { $0.append($1) }
      #expect(all.last?.completedShards == 4 && all.last?.byteCount ?? 0 > 600_000)
    }
    var nodes: [Sharded<Journal>] = []
    for node in new.peers.keys.sorted() {
      nodes.append(
        try await .start(Journal(), shards: 4, new[node], restoringFrom: old.folder + "/backup"))
    }
    var marks: [Int] = []
    for shard in 0..<4 { marks.append(try await nodes[shard].read(shard: shard) { $0.mark }) }
    #expect(marks.max()! - marks.min()! == 3)
    #expect(try await nodes[0].read(shard: 1) { $0.lines[0].utf8.count } == 600_000)
    for node in nodes { await node.stop() }
  }

  @Test func onlyAPathNamesAFolder() async throws {
    let nodes = try Nodes(1)
    let names = [
      "", "gs://bucket/monday", "S3://bucket", "file:///backups", nodes.folder + "/a\0b",
    ]
    for name in names {
      let error = await failure {
        try await Replicated.start(Journal(), nodes[1], restoringFrom: name).stop()
      }
      #expect(error?.message.contains("is not the path of a folder") == true)
    }
    try await Replicated.withReplica(Journal(), nodes[1]) { journal in
      for name in names {
        let error = await failure { try await journal.backUp(to: name) }
        #expect(error?.message.contains("is not the path of a folder") == true)
      }
    }
  }

  @Test func foreignBackupsAreRefused() async throws {
    let nodes = try Nodes(1)
    func refusal(_ state: some ReplicatedState, _ backup: String) async -> String {
      await failure {
        try await Replicated.start(state, nodes[1], restoringFrom: backup).stop()
      }?.message ?? ""
    }
    #expect(await refusal(Thermometer(), Self.fixture).contains("does not decode as Thermometer"))
    #expect(await refusal(EarlierJournal(), Self.fixture).contains("app version 2"))
    #expect(await refusal(Journal(), Self.fixtures + "/actors-1").contains("ActorCluster"))
    let error = await failure {
      try await Sharded.start(Journal(), shards: 2, nodes[1], restoringFrom: Self.fixture).stop()
    }
    #expect(error?.message.contains("`shards: 1`") == true)
    #expect(try FileManager.default.contentsOfDirectory(atPath: nodes[1].directory) == ["lock"])
  }
}

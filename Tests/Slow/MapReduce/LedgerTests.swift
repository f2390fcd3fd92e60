import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Glibc
import Synchronization
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// A ledger in memory that stops answering one coordinator after so many commands, as the group does
/// when that coordinator is dead and another has announced itself.
final class Ledger: DecisionLog {
  private let state = Mutex(State())
  private struct State {
    var machine = JobLedger()
    var left = Int.max
    var commands = 0
  }

  /// Lets so many more commands through.
  func allow(_ commands: Int) {
    state.withLock {
      $0.left = commands
      $0.commands = 0
    }
  }

  var commandCount: Int { state.withLock { $0.commands } }

  func propose(_ command: [UInt8]) async throws -> [UInt8] {
    try state.withLock { state in
      guard state.left > 0 else { throw TestFailure("the ledger is gone") }
      state.left -= 1
      state.commands += 1
      var reply = Reply()
      state.machine.apply(
        command.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
      return reply.bytes
    }
  }

  func read(_ query: [UInt8]) async throws -> [UInt8] {
    state.withLock { state in
      var reply = Reply()
      state.machine.read(
        query.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
      return reply.bytes
    }
  }
}

@Suite("Ledger", .timeLimit(.minutes(5)), .serialized)
struct LedgerTests {
  private func run(
    _ configuration: JobConfiguration, _ ledger: any DecisionLog,
    _ progress: @escaping @Sendable (JobProgress) -> Void = { _ in }
  ) async throws -> JobSummary {
    try await blocking {
      try MapReduce.run(
        configuration, jobs: customJobs, launch: testLaunch, ledger: ledger, logger: quiet,
        progress: progress)
    }
  }

  private func configuration(_ folder: TemporaryFolder) throws -> JobConfiguration {
    let text = (0..<20_000).map { "\($0) w\($0 % 97) w\($0 % 89)\n" }.joined()
    var configuration = JobConfiguration(
      job: "lines", inputs: [try folder.write("text", text)], output: folder.file("out"))
    configuration.splitBytes = 1 << 17
    configuration.partitions = 3
    configuration.workers = 2
    // Attempts are counted, and on a busy machine a task is slow enough to get a second one.
    configuration.backups = false
    return configuration
  }

  @Test("a coordinator that ends at any decision is followed by one that repeats no part")
  func takeover() async throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder)
    let expectedLedger = Ledger()
    let whole = try await run(configuration, expectedLedger)
    let expected = try shell("cd '\(folder.file("out"))' && cat _MANIFEST part-*")
    let commands = expectedLedger.commandCount
    #expect(commands > 6)
    for limit in 1..<commands {
      _ = try shell("rm -r '\(folder.file("out"))'")
      let ledger = Ledger()
      ledger.allow(limit)
      await #expect(throws: MapReduceError.self) { try await run(configuration, ledger) }
      #expect(try shell("ls '\(folder.file("out"))' | grep -c _SUCCESS") == Array("0\n".utf8))
      let before = try await MapReduce.jobs(in: ledger)
      ledger.allow(.max)
      let summary = try await run(configuration, ledger)
      #expect(try shell("cd '\(folder.file("out"))' && cat _MANIFEST part-*") == expected)
      #expect(summary.reduceAttempts == 3 - (before.first?.partsDone ?? 0), "limit \(limit)")
      #expect(summary.records == whole.records && summary.pairs == whole.pairs, "limit \(limit)")
      let after = try await MapReduce.jobs(in: ledger)
      #expect(after.count == 1 && after[0].state == "complete" && after[0].coordinators == 2)
      #expect(
        try shell("ls -A '\(folder.file("out"))' | grep -c '^[.]'") == Array("0\n".utf8))
    }
  }

  @Test("parts that were not synced, and that a power cut took, are done again")
  func powerCut() async throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder).with { $0.syncs = false }
    let ledger = Ledger()
    _ = try await run(configuration, ledger)
    let output = folder.file("out")
    let expected = try shell("cd '\(output)' && cat _MANIFEST part-*")
    // The name alone is left, or the name and the size.
    for damage in ["0", "$(stat -c %s $part)"] {
      _ = try shell("rm -r '\(output)'")
      let other = Ledger()
      // All but the last part and the end are decided.
      other.allow(ledger.commandCount - 2)
      await #expect(throws: MapReduceError.self) { try await run(configuration, other) }
      _ = try shell(
        "cd '\(output)'; for part in $(ls -A | grep part-); do "
          + "head -c \(damage) /dev/zero >cut; mv cut $part; done")
      other.allow(.max)
      _ = try await run(configuration, other)
      #expect(try shell("cd '\(output)' && cat _MANIFEST part-*") == expected)
    }
  }

  @Test("what another job has written since into the folder is not taken for a part of this one")
  func otherOwner() async throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder).with { $0.overwrites = true }
    let ledger = Ledger()
    _ = try await run(configuration, ledger)
    let expected = try shell("cd '\(folder.file("out"))' && cat _MANIFEST part-*")
    // All but the last part and the end are decided.
    ledger.allow(ledger.commandCount - 2)
    await #expect(throws: MapReduceError.self) { try await run(configuration, ledger) }
    #expect(try await MapReduce.jobs(in: ledger).map(\.partsDone) == [2])
    let other = configuration.with { $0.job = "floats" }
    _ = try await blocking {
      try MapReduce.run(other, jobs: customJobs, launch: testLaunch, logger: quiet)
    }
    #expect(try shell("cd '\(folder.file("out"))' && cat _MANIFEST part-*") != expected)
    ledger.allow(.max)
    _ = try await run(configuration, ledger)
    #expect(try shell("cd '\(folder.file("out"))' && cat _MANIFEST part-*") == expected)
  }

  @Test("what another build of the program has made is no part of this one's output")
  func otherBuild() async throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder)
    let ledger = Ledger()
    // The job, its three maps and two of its parts.
    ledger.allow(6)
    await #expect(throws: MapReduceError.self) { try await run(configuration, ledger) }
    #expect(try await MapReduce.jobs(in: ledger).map(\.partsDone) == [2])
    ledger.allow(.max)
    let other = folder.file("other")
    _ = try shell("cp /proc/\(getpid())/exe '\(other)' && echo >> '\(other)'")
    let summary = try await blocking {
      try MapReduce.run(
        configuration, jobs: customJobs,
        launch: WorkerLaunch(program: other, arguments: testLaunch.arguments), ledger: ledger,
        logger: quiet)
    }
    #expect([summary.mapAttempts, summary.reduceAttempts] == [3, 3])
    #expect(try await MapReduce.jobs(in: ledger).map(\.partsDone) == [2, 3])
    #expect(try shell("ls -A '\(folder.file("out"))' | grep -c '^[._]'") == Array("2\n".utf8))
  }

  @Test("a coordinator that was replaced can decide nothing more")
  func fencing() async throws {
    let ledger = Ledger()
    func command(_ put: (inout PayloadWriter) -> Void) async throws -> Int {
      var writer = PayloadWriter()
      put(&writer)
      let reply = try await ledger.propose(writer.bytes)
      var reader = ByteReader(reply.rawSpan)
      return try reader.readCount()
    }
    func announce(_ writer: inout PayloadWriter) {
      writer.put(JobLedger.Verb.announce.rawValue)
      writer.put(UInt64(7))
      writer.put("job")
      writer.put(2)
      writer.put(1)
      writer.put(UInt64(0))
    }
    func decide(_ incarnation: Int) -> (inout PayloadWriter) -> Void {
      {
        $0.put(JobLedger.Verb.decide.rawValue)
        $0.put(UInt64(7))
        $0.put(incarnation)
        Decision.mapped(map: 1, MapReport(digest: 5)).write(&$0)
      }
    }
    #expect(try await command(announce) == JobLedger.Verb.done.rawValue)
    #expect(try await command(decide(1)) == JobLedger.Verb.done.rawValue)
    #expect(try await command(announce) == JobLedger.Verb.done.rawValue)
    #expect(try await command(decide(1)) == JobLedger.Verb.superseded.rawValue)
    #expect(try await command(decide(2)) == JobLedger.Verb.done.rawValue)
    func cancel(_ incarnation: Int) -> (inout PayloadWriter) -> Void {
      {
        $0.put(JobLedger.Verb.cancel.rawValue)
        $0.put(UInt64(7))
        $0.put(incarnation)
      }
    }
    #expect(try await command(cancel(1)) == JobLedger.Verb.superseded.rawValue)
    #expect(try await MapReduce.cancel(7, in: ledger))
    #expect(try await !MapReduce.cancel(8, in: ledger))
    #expect(try await command(decide(2)) == JobLedger.Verb.cancelled.rawValue)
    #expect(try await command { $0.put(UInt64.max) } == JobLedger.Verb.malformed.rawValue)
    let job = try await MapReduce.jobs(in: ledger)[0]
    #expect(job.state == "cancelled" && job.mapsDone == 1 && job.coordinators == 2)
  }

  @Test("a job that is cancelled by whoever asked for it has not failed")
  func cancelled() async throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration(folder)
    // Enough maps to be still at them when it is cancelled.
    configuration.splitBytes = 1 << 16
    let text = (0..<300_000).map { "\($0) w\($0 % 97)\n" }.joined()
    configuration.inputs = [try folder.write("long", text)]
    let (job, ledger) = (configuration, Ledger())
    let cancellation = JobCancellation()
    let error = await #expect(throws: MapReduceError.self) {
      try await blocking {
        try MapReduce.run(
          job, jobs: customJobs, launch: testLaunch, ledger: ledger, logger: quiet,
          cancellation: cancellation
        ) { if $0.mapsDone > 0 { cancellation.cancel() } }
      }
    }
    #expect(error?.code == .cancelled)
    // The ledger hears of it a moment later.
    var states: [String] = []
    for _ in 0..<1000 where states != ["cancelled"] {
      try await Task.sleep(for: .milliseconds(20))
      states = try await MapReduce.jobs(in: ledger).map(\.state)
    }
    #expect(states == ["cancelled"])
  }

  @Test("a job that is complete is not begun anew by the driver that has not heard of it")
  func unheard() async throws {
    let ledger = Ledger()
    func command(_ put: (inout PayloadWriter) -> Void) async throws -> [UInt8] {
      var writer = PayloadWriter()
      put(&writer)
      return try await ledger.propose(writer.bytes)
    }
    func announce(_ session: UInt64) async throws -> JobRecord {
      let reply = try await command {
        $0.put(JobLedger.Verb.announce.rawValue)
        $0.put(UInt64(7))
        $0.put("job")
        $0.put(0)
        $0.put(1)
        $0.put(session)
      }
      var reader = ByteReader(reply.rawSpan)
      _ = try reader.readCount()
      return try JobRecord(&reader)
    }
    func decide(_ incarnation: Int, _ decision: Decision) async throws -> JobLedger.Verb? {
      let reply = try await command {
        $0.put(JobLedger.Verb.decide.rawValue)
        $0.put(UInt64(7))
        $0.put(incarnation)
        decision.write(&$0)
      }
      var reader = ByteReader(reply.rawSpan)
      return JobLedger.Verb(rawValue: try reader.readCount())
    }
    let part = PartInfo(byteCount: 1, recordCount: 1, digest: 9)
    #expect(try await announce(5).incarnation == 1)
    #expect(try await decide(1, .committed(partition: 0, attempt: 0, part)) == .done)
    #expect(try await decide(1, .ended(isComplete: true)) == .done)
    let again = try await announce(5)
    #expect(again.incarnation == 2 && again.outcome == true && again.parts.count == 1)
    // The end may be decided once more, and nothing else.
    #expect(try await decide(2, .committed(partition: 0, attempt: 1, part)) == .superseded)
    #expect(try await decide(2, .ended(isComplete: false)) == .superseded)
    #expect(try await decide(2, .ended(isComplete: true)) == .done)
    #expect(try await !MapReduce.cancel(7, in: ledger))
    #expect(try await MapReduce.jobs(in: ledger)[0].state == "complete")
    let other = try await announce(6)
    #expect(other.incarnation == 3 && other.outcome == nil && other.parts.isEmpty)
  }

  @Test("an input that was written anew makes it another job, also when it is as long as before")
  func changedInput() throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder)
    func id() throws -> UInt64 {
      try PlannedJob(configuration, jobs: customJobs).jobLogID(build: 1)
    }
    let before = try id()
    #expect(try id() == before)
    _ = try shell("touch -d 2001-01-01 '\(folder.file("text"))'")
    #expect(try id() != before)
  }

  @Test("an output is the same folder with and without its whole path")
  func relativeOutput() throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder)
    func id(_ output: String) throws -> UInt64 {
      try PlannedJob(configuration.with { $0.output = output }, jobs: customJobs).jobLogID(build: 1)
    }
    let here = try #require(Files.realPath("."))
    #expect(try id("some-output") == id("\(here)/some-output"))
    #expect(try id("some-output") != id("\(folder.path)/some-output"))
  }

  /// Applies one command to a ledger.
  private func apply(_ machine: inout JobLedger, _ put: (inout PayloadWriter) -> Void) {
    var writer = PayloadWriter()
    put(&writer)
    var reply = Reply()
    let bytes = writer.bytes
    machine.apply(
      bytes.rawSpan, ApplyContext(group: 0, slot: 1, time: 0), reply: &reply)
  }

  @Test("a ledger forgets the oldest jobs, ended ones first", arguments: [true, false])
  func forgetting(cancels: Bool) throws {
    var machine = JobLedger()
    for job in 0..<1100 as Range<UInt64> {
      apply(&machine) {
        $0.put(JobLedger.Verb.announce.rawValue)
        $0.put(job)
        $0.put("job")
        $0.put(1)
        $0.put(1)
        $0.put(UInt64(0))
      }
      // The first ones go on.
      guard cancels, job >= 10 else { continue }
      apply(&machine) {
        $0.put(JobLedger.Verb.cancel.rawValue)
        $0.put(job)
      }
    }
    var state = Reply()
    machine.read(RawSpan(), ApplyContext(group: 0, slot: 1, time: 0), reply: &state)
    let jobs = try JobLedger.contents(state.bytes).jobs.map(\.0)
    #expect(jobs == (cancels ? Array(0..<10) + Array(110..<1100) : Array(100..<1100)))
  }

  @Test("a snapshot of a ledger restores it")
  func snapshot() throws {
    var machine = JobLedger()
    var random = SplitMix(seed: 4)
    let context = ApplyContext(group: 0, slot: 1, time: 0)
    for _ in 0..<50 {
      var writer = PayloadWriter()
      writer.put(JobLedger.Verb.announce.rawValue)
      writer.put(UInt64.random(in: 0..<9, using: &random))
      writer.put("job")
      writer.put(3)
      writer.put(2)
      writer.put(UInt64(0))
      var reply = Reply()
      let bytes = writer.bytes
      machine.apply(bytes.rawSpan, context, reply: &reply)
    }
    var source = machine.snapshot()
    var part = Reply()
    #expect(source.next(into: &part, byteCountTarget: 1 << 16))
    var copy = JobLedger()
    let bytes = part.bytes
    try copy.restore(bytes.rawSpan)
    var (first, second) = (Reply(), Reply())
    machine.read(RawSpan(), context, reply: &first)
    copy.read(RawSpan(), context, reply: &second)
    #expect(first.bytes == second.bytes && first.byteCount > 500)
    #expect(throws: MapReduceError.self) {
      let cut = Array(bytes.dropLast(3))
      try copy.restore(cut.rawSpan)
    }
  }

  @Test("decisions survive in the log of a replica")
  func replica() async throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder)
    var replica = ReplicaConfiguration(
      cluster: "ledger", node: NodeID(1),
      peers: [NodeID(1): try SocketAddress(parsing: "127.0.0.1:0")],
      directory: folder.file("ledger"))
    replica.limits.timeoutNanoseconds = 10_000_000_000
    var ledger = try await Replica.start(replica, logger: quiet) { JobLedger() }
    _ = try await run(configuration, ledger)
    await ledger.stop()
    ledger = try await Replica.start(replica, logger: quiet) { JobLedger() }
    let job = try await MapReduce.jobs(in: ledger)
    #expect(job.map(\.state) == ["complete"] && job.map(\.partsDone) == [3])
    await ledger.stop()
  }
}

import CycladesReplication
import CycladesTransport
import Glibc
import Logging
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// Jobs that misbehave in ways a library cannot prevent.
let customJobs = {
  var jobs = JobRegistry.samples
  jobs.register(LineIndex.self)
  jobs.register(Floats.self)
  jobs.register(Stations.self)
  jobs.register(Trap.self)
  jobs.register(Overrun.self)
  jobs.register(LateOverrun.self)
  jobs.register(Unstable.self)
  jobs.register(Slow.self)
  jobs.register(Witness.self)
  jobs.register(Versioned.self)
  jobs.registerSales(PlainForm.self)
  jobs.registerSales(CodableForm.self)
  return jobs
}()

/// Traps on one line.
private struct Trap: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "trap"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {
    // As a trap ends a process, but without a backtrace of several seconds.
    if line.byteCount == 3 { _exit(132) }
    output.emit(line, 1)
  }
}

/// Looks behind the end of an array for one line.
private struct Overrun: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "overrun"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {
    output.emit(line, line.byteCount == 3 ? line.copied()[3].nonzeroBitCount : 1)
  }
}

/// The same; takes a second for another line, and says in a folder that it has come to it.
private struct LateOverrun: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "late overrun"
  private let folder: String
  init(arguments: [String]) { folder = arguments[0] }

  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {
    if line.byteCount == 4 {
      close(unsafe open("\(folder)/late-\(getpid())", O_CREAT | O_WRONLY, 0o600))
      while Files.status("\(folder)/go") == nil { usleep(10_000) }
    }
    output.emit(line, line.byteCount == 3 ? line.copied()[3].nonzeroBitCount : 1)
  }

  /// Two maps that wait for the file `go`, and one that traps.
  static func job(in folder: String) -> JobConfiguration {
    var job = JobConfiguration(
      job: name, inputs: ["\(folder)/text"], output: "\(folder)/out")
    job.arguments = [folder]
    job.splitBytes = 1 << 16
    job.badRecordLimit = 1
    // A trap takes its time, and another attempt would end its worker as well.
    job.backups = false
    return job
  }
}

/// Gives other pairs in every process.
private struct Unstable: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "unstable"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<Int, Int>) { output.emit(Int(getpid()), 1) }
}

/// Takes a second for one line, in which its worker answers nobody.
private struct Slow: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "slow"
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {
    if line.byteCount == 3 { usleep(1_000_000) }
    output.emit(line, 1)
  }
}

/// Has the version that its process is told: as if it were in a library beside the program.
private struct Versioned: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = "versioned"
  static var version: Int { Int(variable("CYCLADES_TEST_VERSION") ?? "1") ?? 1 }
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) { output.emit(line, 1) }
}

private func variable(_ name: String) -> String? {
  unsafe getenv(name).map { unsafe String(cString: $0) }
}

/// The role of this very test program when a test below starts it as a worker.
@Suite("Worker role")
struct WorkerRole {
  @Test("of one job", .enabled(if: variable("CYCLADES_MAPREDUCE_WORKER") != nil))
  func serve() throws {
    #expect(try MapReduceWorker.runIfAsked(jobs: customJobs, logger: quiet))
  }

  @Test("of a cluster", .enabled(if: variable("CYCLADES_TEST_NODE") != nil))
  func serveCluster() throws {
    let node = try SocketAddress(parsing: variable("CYCLADES_TEST_NODE") ?? "")
    try MapReduceWorker.serve(nodes: [node], jobs: customJobs, logger: quiet)
  }

  /// Not of a worker, but of one who asks for a job.
  @Test("of a driver", .enabled(if: variable("CYCLADES_TEST_HOME") != nil))
  func ask() throws {
    let cluster = JobCluster(nodes: [
      try SocketAddress(parsing: variable("CYCLADES_TEST_ASKS") ?? "")
    ])
    let job = LateOverrun.job(in: variable("CYCLADES_TEST_HOME") ?? "")
    _ = try MapReduce.run(job, jobs: customJobs, cluster: cluster, logger: quiet)
  }
}

/// This test program as a worker.
let testLaunch = WorkerLaunch(
  program: "/proc/self/exe",
  arguments: [
    "--testing-library", "swift-testing", "--filter", "CycladesSlowMapReduceTests.WorkerRole",
  ])

@Suite("Jobs of one's own in worker processes", .timeLimit(.minutes(5)), .serialized)
struct CustomJobTests {
  private func configuration(
    _ job: String, _ folder: TemporaryFolder, _ lines: some Sequence<String>, workers: Int
  ) throws -> JobConfiguration {
    let input = try folder.write("text", lines.map { $0 + "\n" }.joined())
    var configuration = JobConfiguration(job: job, inputs: [input], output: folder.file("out"))
    configuration.workers = workers
    configuration.splitBytes = 1 << 16
    configuration.overwrites = true
    return configuration
  }

  private func run(_ configuration: JobConfiguration) throws -> (parts: [UInt8], JobSummary) {
    let summary = try MapReduce.run(
      configuration, jobs: customJobs, launch: testLaunch, logger: quiet)
    return (try shell("cat '\(configuration.output)'/part-*"), summary)
  }

  private func parts(_ configuration: JobConfiguration) throws -> [UInt8] {
    try run(configuration).parts
  }

  @Test("a job that reduces gives the same bytes with any workers, also when one is killed")
  func reducing() throws {
    let folder = try TemporaryFolder()
    let lines = (0..<20_000).map { "\($0) w\($0 % 97) w\($0 % 89) w\($0 % 3)" }
    var configuration = try configuration("lines", folder, lines, workers: 0)
    let expected = try parts(configuration)
    #expect(expected.count > 10_000)
    for workers in [1, 3] {
      configuration.workers = workers
      #expect(try parts(configuration) == expected)
    }
    configuration.faultInjections = [FaultInjection(worker: 0, mapsDone: 4, signal: SIGKILL)]
    let (disturbed, summary) = try run(configuration)
    #expect(disturbed == expected)
    #expect(summary.workersLost == 1)
  }

  @Test(
    "plain records give the bytes of Codable, on threads and on workers of which one is killed",
    arguments: RandomSales.jobs.indices)
  func plainRecords(index: Int) throws {
    let folder = try TemporaryFolder()
    var plain = try RandomSales.configure(
      RandomSales.jobs[index], seed: UInt64(index), rows: 2000, in: folder)
    plain.splitBytes = 1 << 16
    let expected = try parts(plain.with { $0.job += "-codable" })
    #expect(expected.count > 200)
    plain.job += "-plain"
    #expect(try parts(plain) == expected)
    plain.workers = 2
    plain.faultInjections = [FaultInjection(worker: 0, mapsDone: 2, signal: SIGKILL)]
    let (disturbed, summary) = try run(plain)
    #expect(disturbed == expected)
    #expect(summary.workersLost == 1)
  }

  @Test("sums of floating-point numbers are the same with any workers")
  func floats() throws {
    let folder = try TemporaryFolder()
    let lines = (0..<30_000).map { "\(Double($0 % 1000) / 7)" }
    var configuration = try configuration("floats", folder, lines, workers: 0)
    let expected = try parts(configuration)
    for workers in [1, 3] {
      configuration.workers = workers
      #expect(try parts(configuration) == expected)
    }
  }

  @Test("a record that kills its worker fails the job, and the error names the task's input")
  func trap() throws {
    let folder = try TemporaryFolder()
    let lines = (0..<3).map { "line \($0)" } + ["bad"] + (0..<20_000).map { "row \($0)" }
    let configuration = try configuration("trap", folder, lines, workers: 2)
    #expect {
      try run(configuration)
    } throws: {
      "\($0)".contains("4 workers died while running") && "\($0)".contains(folder.file("text"))
    }
    #expect(Files.entries(in: folder.path) == ["text"])
  }

  /// Runs a job over lines of which one traps: it is named, and passed over where one bad record is allowed.
  private func skipIfKnownBad(_ run: (JobConfiguration) async throws -> JobSummary) async throws {
    let folder = try TemporaryFolder()
    let lines = (0..<40_000).map { $0 == 30_000 ? "bad\n" : "line \($0 % 100)\n" }
    let offset = lines[..<30_000].reduce(0) { $0 + $1.utf8.count }
    let text = try folder.write("text", lines.joined())
    var job = JobConfiguration(job: "overrun", inputs: [text], output: folder.file("out"))
    job.workers = 2
    job.splitBytes = 1 << 17
    // A trap takes its time, and another attempt would end its worker as well.
    job.backups = false
    await #expect {
      try await run(job)
    } throws: {
      "\($0)".contains("map 1 (") && "\($0)".contains("\(text) at byte \(offset): ")
        && "\($0)".contains("crashed its worker with signal")
    }
    #expect(Files.entries(in: folder.path) == ["text"])
    job.badRecordLimit = 1
    let summary = try await run(job)
    #expect(summary.badRecords == 1 && summary.workersLost == 1)
    #expect(
      try outputLines(folder.file("out"))
        == shell("grep -v bad '\(text)' | sort | uniq -c | awk '{ print $2 \" \" $3 \"\\t\" $1 }'"))
    let bad = String(decoding: try Files.contents(folder.file("out/_BAD")), as: UTF8.self)
    #expect(bad.hasPrefix("\(text)\t\(offset)\t3\t"), "\(bad)")
  }

  @Test("a record that traps is named, or passed over like one that throws")
  func passedOver() async throws {
    try await skipIfKnownBad {
      try MapReduce.run($0, jobs: customJobs, launch: testLaunch, logger: quiet)
    }
  }

  private func run(_ job: JobConfiguration, on cluster: JobCluster) async throws -> JobSummary {
    try await blocking {
      try MapReduce.run(job, jobs: customJobs, cluster: cluster, logger: quiet)
    }
  }

  @Test("a record that traps on a cluster is named, or passed over, too")
  func passedOverOnCluster() async throws {
    try await CustomCluster.with { cluster in
      // Each job is to cost one worker. Were none left after it cost more, it would wait and not fail.
      for _ in 0..<2 { try cluster.addWorker() }
      try await skipIfKnownBad {
        try cluster.addWorker()
        return try await run($0, on: cluster.address)
      }
    }
  }

  @Test("a record that traps is passed over also by workers that know the job from another driver")
  func otherDriver() async throws {
    let folder = try TemporaryFolder()
    // Three splits of 64 KiB.
    let lines = (0..<24_000).map {
      [100: "late", 12_000: "late", 20_000: "bad"][$0] ?? "line \($0 % 9)"
    }
    try folder.write("text", lines.map { $0 + "\n" }.joined())
    try await CustomCluster.with { cluster in
      for _ in 0..<2 { try cluster.addWorker() }
      let driver = try background(
        "CYCLADES_TEST_HOME='\(folder.path)' CYCLADES_TEST_ASKS=\(cluster.address.nodes[0]) "
          + "exec /proc/\(getpid())/exe \(testLaunch.arguments.joined(separator: " "))"
          + " > /dev/null 2>&1"
      )
      for _ in 0..<1000 {
        guard Witness.count("late", in: folder.path) < 2 else { break }
        try await Task.sleep(for: .milliseconds(20))
      }
      var status: Int32 = 0
      kill(driver, SIGKILL)
      unsafe waitpid(driver, &status, 0)
      let (job, address, go) = (
        LateOverrun.job(in: folder.path), cluster.address, folder.file("go")
      )
      let summary = try await blocking {
        try MapReduce.run(job, jobs: customJobs, cluster: address, logger: quiet) {
          if $0.jobsAhead == 0 { close(unsafe open(go, O_CREAT | O_WRONLY, 0o600)) }
        }
      }
      #expect(summary.badRecords == 1 && summary.workersLost == 1)
    }
  }

  @Test(
    "a record that traps is passed over also where processes speak TLS")
  func securedCrashReport() throws {
    let folder = try TemporaryFolder()
    let script = "\(#filePath)/../../../System/certificates.sh"
    _ = try shell("cd '\(folder.path)' && bash \"$(realpath -m '\(script)')\" .")
    let output = try shell(
      "CYCLADES_TLS_CERTIFICATE='\(folder.file("node.pem"))' "
        + "CYCLADES_TLS_KEY='\(folder.file("node.key"))' "
        + "CYCLADES_TLS_ROOTS='\(folder.file("roots.pem"))' "
        + "timeout 200 /proc/\(getpid())/exe --testing-library swift-testing "
        + "--filter 'CustomJobTests/passedOver' 2>&1; echo $?")
    let text = String(decoding: output, as: UTF8.self)
    #expect(text.contains("2 tests") && text.hasSuffix("\n0\n"), "\(text)")
  }

  @Test("a worker of a cluster that has another version of the job is refused; others do it")
  func otherVersion() async throws {
    let folder = try TemporaryFolder()
    let text = try folder.write("text", "a\nb\na\n")
    let job = JobConfiguration(job: "versioned", inputs: [text], output: folder.file("out"))
    try await CustomCluster.with { cluster in
      let stranger = try cluster.addWorker(version: 2)
      let address = cluster.address
      async let summary = run(job, on: address)
      #expect(cluster.end(stranger) != 0)
      #expect(try cluster.log.contains("'versioned' was submitted as version 1"))
      try cluster.addWorker()
      #expect(try await summary.outputRecords == 2)
    }
  }

  @Test("bad records of all workers together meet the limit")
  func badRecords() throws {
    let folder = try TemporaryFolder()
    let lines = (0..<30_000).map { $0 % 3000 == 0 ? "bad" : "s \($0)" }
    var configuration = try configuration("stations", folder, lines, workers: 2)
    configuration.badRecordLimit = 10
    let (_, summary) = try run(configuration)
    #expect(summary.badRecords == 10 && summary.mapTasks > 3)
    configuration.badRecordLimit = 9
    #expect {
      try run(configuration)
    } throws: { "\($0)".contains("10 bad records") }
  }

  @Test("a job that gives other pairs when it is repeated is found out")
  func unstable() throws {
    let folder = try TemporaryFolder()
    let lines = (0..<40_000).map { "row \($0)" }
    // One worker, so that it is certain to hold what is done again when it is gone.
    var configuration = try configuration("unstable", folder, lines, workers: 1)
    configuration.faultInjections = [FaultInjection(worker: 0, mapsDone: 4, signal: SIGKILL)]
    #expect {
      try run(configuration)
    } throws: { "\($0)".contains("two attempts gave different pairs") }
  }

  @Test("a worker that is slow is not given up")
  func slow() throws {
    let folder = try TemporaryFolder()
    let lines = ["bad"] + (0..<20_000).map { "row \($0)" }
    var configuration = try configuration("slow", folder, lines, workers: 1)
    configuration.timeout = .milliseconds(200)
    let (_, summary) = try run(configuration)
    #expect(summary.outputRecords == 20_001)
    #expect(summary.workersLost == 0 && summary.mapAttempts == summary.mapTasks)
  }
}

import CycladesReplication
import Glibc
import Testing

@testable import CycladesMapReduce

/// The `cyclades` executable that was built beside the tests; its `mapreduce worker` is the worker.
let program: String = {
  let mapped = (try? shell("cat /proc/\(getpid())/maps")) ?? []
  let paths = String(decoding: mapped, as: UTF8.self).split(separator: "\n")
    .compactMap { line in line.firstIndex(of: "/").map { String(line[$0...]) } }
  let bundle = paths.first { $0.hasSuffix(".xctest") } ?? ""
  return bundle.split(separator: "/", omittingEmptySubsequences: false).dropLast()
    .joined(separator: "/") + "/cyclades"
}()

@Suite("Worker processes", .timeLimit(.minutes(5)), .serialized)
struct WorkerTests {
  private let launch = WorkerLaunch(program: program, arguments: ["mapreduce", "worker"])

  /// Text of a few megabytes, so that something can happen midway.
  func text(_ folder: TemporaryFolder) throws -> String {
    _ = try shell(
      "for i in 1 2 3 4 5 6 7 8; do cat /usr/share/common-licenses/*; done > '\(folder.file("text"))'"
    )
    return folder.file("text")
  }

  func configuration(_ folder: TemporaryFolder, workers: Int) throws -> JobConfiguration {
    var configuration = JobConfiguration(
      job: "wordcount", inputs: [try text(folder)], output: folder.file("out"))
    configuration.workers = workers
    configuration.splitBytes = 1 << 17
    configuration.overwrites = true
    return configuration
  }

  func run(_ configuration: JobConfiguration) throws -> (
    parts: [UInt8], summary: JobSummary
  ) {
    let summary = try MapReduce.run(
      configuration, jobs: .builtin, launch: launch, logger: quiet)
    let parts = try shell("cd '\(configuration.output)' && cat _MANIFEST part-*")
    #expect(
      try shell(
        "ls -A '\(configuration.output)' | grep -c -v -E '^(part-[0-9]+|_MANIFEST|_SUCCESS)$'")
        == Array("0\n".utf8))
    return (parts, summary)
  }

  @Test("a program that does not look whether it is a worker starts none of its own")
  func forgetfulProgram() throws {
    let folder = try TemporaryFolder()
    let words =
      "'\(program)' mapreduce wordcount --workers 2 --input '\(try text(folder))' "
      + "--output '\(folder.file("out"))'"
    let answer = try shell("CYCLADES_MAPREDUCE_WORKER='1 1 1 1 /' \(words) 2>&1")
    #expect(String(decoding: answer, as: UTF8.self).contains("call MapReduceWorker.runIfAsked"))
    #expect(try shell("ls '\(folder.path)'") == Array("text\n".utf8))
  }

  @Test("a program that never looks whether it is a worker is not started as one")
  func unaskedProgram() throws {
    let folder = try TemporaryFolder()
    let configuration = try configuration(folder, workers: 2)
    #expect {
      try MapReduce.run(configuration, jobs: .builtin, logger: quiet)
    } throws: {
      ($0 as? MapReduceError)?.code == .usage && "\($0)".contains("MapReduceWorker.runIfAsked")
    }
    #expect(Files.entries(in: folder.path) == ["text"])
  }

  @Test("all first workers killed one after the other change nothing")
  func allKilled() throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration(folder, workers: 0)
    let expected = try run(configuration)
    configuration.workers = 2
    configuration.faultInjections = (0..<3).map {
      FaultInjection(worker: $0, mapsDone: 3 + 5 * $0, signal: SIGKILL)
    }
    let result = try run(configuration)
    #expect(result.parts == expected.parts)
    #expect(result.summary.workersLost == 3)
  }

  @Test("a stopped worker is worked around, and ends with the job")
  func stopped() throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration(folder, workers: 0)
    let expected = try run(configuration)
    configuration.workers = 2
    configuration.timeout = .milliseconds(400)
    configuration.faultInjections = [FaultInjection(worker: 0, mapsDone: 5, signal: SIGSTOP)]
    let result = try run(configuration)
    #expect(result.parts == expected.parts)
    #expect(result.summary.mapAttempts > result.summary.mapTasks)
    #expect(result.summary.workersLost == 0)
  }

  @Test("maps that have nothing for a part are passed over at once, however many")
  func emptyMaps() throws {
    let folder = try TemporaryFolder()
    var configuration = try configuration(folder, workers: 1)
    configuration.job = "grep"
    configuration.arguments = ["in no licence"]
    // What waits for the coordinator to look after it waits half as long.
    configuration.timeout = .seconds(60)
    let summary = try run(configuration).summary
    #expect(summary.mapTasks > 16 && summary.outputRecords == 0)
    #expect(summary.duration < .seconds(25))
  }

  @Test("no process is left when a job has ended")
  func nothingLeft() throws {
    let folder = try TemporaryFolder()
    _ = try run(configuration(folder, workers: 3))
    #expect(try shell("ps --ppid \(getpid()) -o comm= | grep -c cyclades") == Array("0\n".utf8))
  }

  @Test("workers that cannot start fail the job with one clear error")
  func cannotStart() throws {
    let folder = try TemporaryFolder()
    for launch in [
      WorkerLaunch(program: "/bin/false", arguments: []),
      WorkerLaunch(program: "/nonexistent/program", arguments: []),
    ] {
      #expect {
        try MapReduce.run(
          configuration(folder, workers: 2), jobs: .builtin, launch: launch, logger: quiet)
      } throws: { ($0 as? MapReduceError)?.code == .worker }
      #expect(Files.entries(in: folder.path) == ["text"])
    }
  }

  @Test("a worker of another build is refused")
  func otherBuild() throws {
    let folder = try TemporaryFolder()
    let script = try folder.write("script", "#!/bin/sh\nexec '\(program)' mapreduce worker\n")
    _ = try shell("chmod +x '\(script)'")
    #expect {
      try MapReduce.run(
        configuration(folder, workers: 1), jobs: .builtin,
        launch: WorkerLaunch(program: script, arguments: []), logger: quiet)
    } throws: { "\($0)".contains("a different build") }
  }

  @Test("a worker that has another version of the job is refused")
  func otherVersion() throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(NewerWordCount.self)
    #expect {
      try MapReduce.run(
        configuration(folder, workers: 2), jobs: jobs, launch: launch, logger: quiet)
    } throws: { "\($0)".contains("'wordcount' was submitted as version 2") }
    #expect(Files.entries(in: folder.path) == ["text"])
  }
}

/// A job that the program of the workers has in its first version.
private struct NewerWordCount: CombiningJob {
  typealias Combine = Sum<Int>
  static let name = WordCount.name
  static let version = 2
  init(arguments: [String]) {}
  func map(_ line: RawSpan, into output: inout Emitter<ByteString, Int>) {}
}

@Suite("The command", .timeLimit(.minutes(5)), .serialized)
struct CommandTests {
  @Test("wordcount prints figures and exits 0")
  func wordcount() throws {
    let folder = try TemporaryFolder()
    let output = try shell(
      "'\(program)' mapreduce wordcount --input /usr/share/common-licenses --output "
        + "'\(folder.file("out"))' --workers 2 --json; echo $?")
    let text = String(decoding: output, as: UTF8.self)
    #expect(
      text.hasPrefix("{") && text.contains("\"job\":\"wordcount\"") && text.hasSuffix("}\n0\n"))
    #expect(
      try outputLines(folder.file("out")) == coreutilsWordCount(licenceFiles))
  }

  @Test("lines are generated and sorted")
  func generate() throws {
    let folder = try TemporaryFolder()
    let (lines, out) = (folder.file("lines"), folder.file("out"))
    let output = try shell(
      "'\(program)' mapreduce generate --lines 3000 --output '\(lines)' && '\(program)' mapreduce"
        + " sort --input '\(lines)' --output '\(out)' --workers 1 2>/dev/null; echo $?")
    #expect(output == Array("0\n".utf8))
    #expect(try shell("cat '\(out)'/part-*") == shell("sort '\(lines)'"))
    #expect(try shell("wc -c < '\(lines)'") == Array("300000\n".utf8))
  }

  @Test("a job with a ledger is listed, and an unknown one cannot be cancelled")
  func ledger() throws {
    let folder = try TemporaryFolder()
    let ledger = "--ledger '\(folder.file("ledger"))'"
    let output = try shell(
      "'\(program)' mapreduce wordcount --input /etc/passwd --output '\(folder.file("out"))' "
        + "--workers 1 \(ledger) 2>/dev/null; echo $?; '\(program)' mapreduce list \(ledger) --json;"
        + " '\(program)' mapreduce cancel 12ab \(ledger) 2>&1; echo $?")
    let text = String(decoding: output, as: UTF8.self)
    #expect(
      text.hasPrefix("0\n[{") && text.contains("\"id\":") && text.contains("\"state\":\"complete\"")
    )
    #expect(text.hasSuffix("there is no running or queued job '12ab'\n1\n"))
  }

  @Test("the standard input is an input")
  func standardInput() throws {
    let folder = try TemporaryFolder()
    for source in ["printf 'b a\\nb'|", ""] {
      let redirect = source.isEmpty ? "< '\(try folder.write("text", "b a\nb"))'" : ""
      _ = try shell(
        "\(source) '\(program)' mapreduce wordcount --input - --output '\(folder.file("out"))'"
          + " --workers 1 --overwrite \(redirect) 2>/dev/null")
      #expect(try outputLines(folder.file("out")) == Array("a\t1\nb\t2\n".utf8))
    }
  }

  @Test(
    "what cannot be done is one line and an exit code",
    arguments: [
      ("wordcount --input /nonexistent --output OUT", 1, "/nonexistent"),
      ("wordcount --input /etc/passwd --output /proc/out", 1, "/proc/out"),
      ("paint --input /etc/passwd --output OUT", 64, "unknown job 'paint'"),
      ("grep --input /etc/passwd --output OUT", 64, "grep takes one argument"),
      ("wordcount --input /etc/passwd --output OUT --workers 1000", 64, "workers"),
      ("wordcount --output OUT", 64, "--input"),
      ("wordcount --input /etc/passwd --output OUT --partitions 0", 64, "must be 1 to 65536"),
      ("list --ledger OUT", 64, "there is no ledger in"),
      // As bytes, these are 64 MiB once more when what does not fit is cut off.
      ("wordcount --input /etc/passwd --output OUT --memory 17592186044480", 64, "to 16 TiB"),
      ("wordcount --input /etc/passwd --output OUT --split 17592186044480", 64, "64 KiB to 1 GiB"),
    ])
  func errors(_ arguments: String, _ code: Int, _ words: String) throws {
    let folder = try TemporaryFolder()
    let command = arguments.replacing("OUT", with: folder.file("out"))
    let text = String(
      decoding: try shell("'\(program)' mapreduce \(command) 2>&1; echo $?"), as: UTF8.self)
    let lines = text.split(separator: "\n")
    #expect(lines.count == 2 && lines.first?.contains(words) == true && lines.last == "\(code)")
    #expect(Files.entries(in: folder.path) == [])
  }

  /// Starts a job that takes a while; its process.
  private func start(_ folder: TemporaryFolder) throws -> pid_t {
    _ = try shell(
      "for i in $(seq 100); do cat /usr/share/common-licenses/*; done > '\(folder.file("text"))'")
    let text = try shell(
      "'\(program)' mapreduce wordcount --input '\(folder.file("text"))' --split 1 --output "
        + "'\(folder.file("out"))' --workers 2 >'\(folder.file("log"))' 2>&1 & echo $!")
    let process = try #require(
      Int32(String(decoding: text, as: UTF8.self).filter(\.isNumber)))
    for _ in 0..<500 {
      if try workers(of: process).count == 2 { return process }
      usleep(20_000)
    }
    throw TestFailure(
      "the workers did not start: \(String(decoding: try shell("cat '\(folder.file("log"))'"), as: UTF8.self))"
    )
  }

  /// The workers that run; a child that is not quite there yet still has its parent's arguments.
  private func workers(of process: pid_t) throws -> [Int32] {
    let lines = try shell("ps --ppid \(process) -o pid=,args= | grep 'mapreduce worker'")
    return String(decoding: lines, as: UTF8.self).split(separator: "\n")
      .compactMap { Int32($0.split(separator: " ")[0]) }
  }

  private func end(_ processes: [Int32]) throws -> Bool {
    for _ in 0..<250 {
      // A zombie that nobody reaps is gone as well.
      let states = try processes.map {
        String(decoding: try shell("ps -p \($0) -o stat="), as: UTF8.self)
      }
      if states.allSatisfy({ $0.isEmpty || $0.hasPrefix("Z") }) { return true }
      usleep(20_000)
    }
    return false
  }

  @Test("when the first of its processes ends, all parts are final")
  func firstEnd() throws {
    let folder = try TemporaryFolder()
    let process = try start(folder)
    let workers = try workers(of: process)
    while workers.allSatisfy({ kill($0, 0) == 0 }) { usleep(500) }
    let parts = try shell("cat '\(folder.file("out"))'/part-*")
    #expect(try end(workers + [process]))
    #expect(try !parts.isEmpty && parts == shell("cat '\(folder.file("out"))'/part-*"))
    #expect(Files.status(folder.file("out/_SUCCESS")) != nil)
  }

  @Test("interrupted, it ends its workers and removes its output")
  func interrupted() throws {
    let folder = try TemporaryFolder()
    let process = try start(folder)
    let workers = try workers(of: process)
    kill(process, SIGINT)
    #expect(try end(workers + [process]))
    #expect(Files.entries(in: folder.path) == ["log", "text"])
  }

  @Test("killed, it takes its workers along, even stopped ones")
  func killed() throws {
    let folder = try TemporaryFolder()
    let process = try start(folder)
    let workers = try workers(of: process)
    kill(workers[0], SIGSTOP)
    kill(process, SIGKILL)
    #expect(try end(workers + [process]))
    // What it left does not keep the next job out.
    let again = try shell(
      "'\(program)' mapreduce wordcount --input /etc/hostname --output '\(folder.file("out"))'"
        + " --workers 0 2>/dev/null; echo $?")
    #expect(again == Array("0\n".utf8))
  }
}

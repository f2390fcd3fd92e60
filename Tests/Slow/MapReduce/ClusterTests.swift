import CycladesReplication
import CycladesSupport
import CycladesTransport
import Glibc
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

@Suite("Clusters", .timeLimit(.minutes(5)), .serialized)
struct ClusterTests {
  /// Copies of a text of 300 KB, and what their words count to: so many times what those of one do.
  private func text(_ folder: TemporaryFolder, copies: Int = 10) throws -> [UInt8] {
    // A large input only keeps a job running while a fault strikes. Under ThreadSanitizer, each
    // megabyte takes a second.
    let copies = isSanitized ? min(copies, 40) : copies
    let (licenses, text) = ("/usr/share/common-licenses/*", folder.file("text"))
    _ = try shell("for i in $(seq \(copies)); do cat \(licenses); done > '\(text)'")
    let counts = try folder.write("counts", coreutilsWordCount(licenses))
    return try shell("awk -F '\\t' '{ print $1 \"\\t\" $2 * \(copies) }' '\(counts)'")
  }

  private func wordcount(_ folder: TemporaryFolder, _ more: String = "") -> String {
    "wordcount --input '\(folder.file("text"))' --output '\(folder.file("out"))' --split 1 --json "
      + more
  }

  /// A figure of a summary in JSON.
  private func figure(_ name: String, _ json: String) throws -> Int {
    let rest = try #require(json.split(separator: "\"\(name)\":").dropFirst().first)
    return try #require(Int(rest.prefix { $0.isNumber }))
  }

  /// Runs a job on a cluster whose leader dies when it learns that `decision` is logged.
  ///
  /// A leader that is deposed just then, as it may be on a busy machine, never learns it, and its
  /// successor starts past that decision. Nobody dies, so the job runs again on a new cluster.
  private func runLosingLeader(
    at decision: Int, _ job: () -> String
  ) throws -> (cluster: TestCluster, output: String) {
    for _ in 1...3 {
      let cluster = try TestCluster(nodeArguments: "--die-at-decision \(decision)")
      let output = try cluster.run(job())
      try #require(output.hasSuffix("}\n0\n"), "decision \(decision): \(output)\(cluster.logs)")
      if cluster.hasLostNode() { return (cluster, output) }
      try #require(figure("coordinators", cluster.run("list --json")) >= 2, "\(cluster.logs)")
    }
    throw TestFailure("no leader died at decision \(decision)")
  }

  @Test("workers that have no files give the bytes that one process does")
  func sameBytes() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder)
    // One node, because a trace covers only the time since the last leader change.
    let cluster = try TestCluster(nodes: 1)
    let output = try cluster.run(wordcount(folder, "--trace '\(folder.file("trace"))'"))
    #expect(output.hasSuffix("}\n0\n"), "\(output)")
    #expect(try outputLines(folder.file("out")) == expected)
    let tasks = try shell(
      "python3 -c \"import json; print(len(json.load(open('\(folder.file("trace"))'))))\"")
    #expect(try #require(Int(String(decoding: tasks, as: UTF8.self).dropLast())) > 0)
    _ = try shell(
      "'\(program)' mapreduce \(wordcount(folder)) --workers 0 --overwrite "
        + "--output '\(folder.file("one"))'")
    #expect(
      try shell("cd '\(folder.file("out"))' && cat _MANIFEST part-*")
        == shell("cd '\(folder.file("one"))' && cat _MANIFEST part-*"))
    #expect(
      try shell(
        "ls -A '\(folder.file("out"))' | grep -c -v -E '^(part-[0-9]+|_MANIFEST|_SUCCESS)$'")
        == Array("0\n".utf8))
    // Another job on the same workers; and compressed input, which is one task.
    _ = try shell("gzip -k '\(folder.file("text"))'")
    let zipped = try cluster.run(
      "wordcount --input '\(folder.file("text")).gz' --output '\(folder.file("zipped"))'"
        + " --compress zstd --compress-shuffle --json")
    if OutputCompression.isBuilt {
      #expect(zipped.hasSuffix("}\n0\n"), "\(zipped)")
      #expect(try shell("zstd -dcq '\(folder.file("zipped"))'/part-* | sort") == expected)
    }
  }

  /// Every map, every part and the end is a decision: four here, one of each kind.
  @Test("the leader killed at any decision is followed by one that repeats nothing")
  func everyTransition() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 6)
    for decision in 1...4 {
      let (cluster, output) = try runLosingLeader(at: decision) {
        wordcount(folder, "--partitions 1 --overwrite")
      }
      #expect(try outputLines(folder.file("out")) == expected)
      let maps = try figure("mapTasks", output)
      #expect(maps == 2)
      // What the second coordinator began: nothing that was decided before.
      let (mapAttempts, reduceAttempts) = (
        try figure("mapAttempts", output), try figure("reduceAttempts", output)
      )
      #expect(mapAttempts <= maps - min(decision, maps), "decision \(decision)")
      #expect(reduceAttempts <= (decision > maps ? 0 : 1), "decision \(decision)")
      let list = try cluster.run("list --json")
      // Two, and more when leadership changed besides, as it may on a busy machine.
      #expect(list.contains("\"state\":\"complete\""))
      #expect(try figure("coordinators", list) >= 2)
    }
  }

  @Test("a worker killed in the middle costs its tasks and nothing else")
  func killedWorker() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 200)
    let cluster = try TestCluster(workers: 3)
    try cluster.leader(of: 3)
    // So that it is the one that does the first map, and the others are not done before it is given up,
    // which is after 400 ms.
    for worker in [0, 2] { kill(cluster.workers[worker], SIGSTOP) }
    _ = try startJob(folder, cluster)
    try waitUntilRunning(cluster)
    kill(cluster.workers[1], SIGKILL)
    usleep(600_000)
    for worker in [0, 2] { kill(cluster.workers[worker], SIGCONT) }
    let log = try waitForEnd(folder)
    #expect(log.hasSuffix("exit 0\n"), "\(log)")
    #expect(try outputLines(folder.file("out")) == expected)
    // When leadership changed besides, as it may on a busy machine, the next coordinator does not know
    // the worker.
    let lost = try figure("workersLost", log)
    let coordinators = try figure("coordinators", cluster.run("list --json"))
    #expect(lost == 1 || lost == 0 && coordinators > 1, "coordinators: \(coordinators)\n\(log)")
  }

  @Test("a stopped leader is left for another, and can do no harm when it goes on")
  func stoppedLeader() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 100)
    let cluster = try TestCluster()
    _ = try startJob(folder, cluster)
    try waitUntilRunning(cluster)
    let leader = try cluster.leader()
    kill(leader, SIGSTOP)
    let log = try waitForEnd(folder)
    #expect(log.hasSuffix("exit 0\n"), "\(log)")
    kill(leader, SIGCONT)
    usleep(200_000)
    #expect(try figure("coordinators", cluster.run("list --json")) >= 2)
    #expect(try outputLines(folder.file("out")) == expected)
  }

  @Test("a job that overwrites its output waits for a leader like any other")
  func overwriteWaits() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 1)
    let cluster = try TestCluster(workers: 1)
    for node in cluster.nodes.dropFirst() { kill(node, SIGSTOP) }
    _ = try startJob(folder, cluster, "--overwrite")
    _ = try shell("until grep -q -e leader -e ^exit '\(folder.file("log"))'; do sleep 0.1; done")
    for node in cluster.nodes.dropFirst() { kill(node, SIGCONT) }
    let log = try waitForEnd(folder)
    #expect(log.hasSuffix("exit 0\n"), "\(log)")
    #expect(try outputLines(folder.file("out")) == expected)
  }

  @Test("a stopped worker is worked around")
  func stoppedWorker() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 30)
    let cluster = try TestCluster(workers: 2)
    kill(cluster.workers[0], SIGSTOP)
    let output = try cluster.run(wordcount(folder))
    #expect(output.hasSuffix("}\n0\n"), "\(output)")
    #expect(try outputLines(folder.file("out")) == expected)
    kill(cluster.workers[0], SIGCONT)
    // It is of use again.
    kill(cluster.workers[1], SIGKILL)
    let again = try cluster.run(wordcount(folder, "--overwrite"))
    #expect(again.hasSuffix("}\n0\n"), "\(again)")
    #expect(try outputLines(folder.file("out")) == expected)
  }

  /// Starts a job in the background; its process, which writes to the file "log".
  private func startJob(_ folder: TemporaryFolder, _ cluster: TestCluster, _ more: String = "")
    throws -> pid_t
  {
    let log = folder.file("log")
    let output = try shell(
      "('\(program)' mapreduce \(wordcount(folder, more)) --cluster \(cluster.addresses) & echo $!; "
        + "wait $!; echo exit $? >> '\(log)') > '\(log)' 2>&1 & sleep 0.1; head -n 1 '\(log)'")
    return try #require(pid_t(String(decoding: output, as: UTF8.self).filter(\.isNumber)))
  }

  /// Waits until the job's first map is done, while others are not; returns its number.
  @discardableResult private func waitUntilRunning(_ cluster: TestCluster) throws -> String {
    try cluster.waitForJobs { $0.first?.state == "running" && $0[0].mapsDone > 0 }[0].number
  }

  /// Waits for the end of a job in the background; what it printed, and its exit code.
  private func waitForEnd(_ folder: TemporaryFolder) throws -> String {
    // A sanitizer takes its time.
    for _ in 0..<3000 {
      let log = String(decoding: try shell("cat '\(folder.file("log"))'"), as: UTF8.self)
      if log.contains("exit ") { return log }
      usleep(50_000)
    }
    throw TestFailure("the job does not end")
  }

  @Test("the driver killed, whoever runs the same job again goes on with it")
  func killedDriver() throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 150)
    let cluster = try TestCluster()
    let driver = try startJob(folder, cluster)
    try waitUntilRunning(cluster)
    kill(driver, SIGKILL)
    #expect(try shell("ls '\(folder.file("out"))' | grep -c _SUCCESS") == Array("0\n".utf8))
    let output = try cluster.run(wordcount(folder))
    #expect(output.hasSuffix("}\n0\n"), "\(output)")
    #expect(try outputLines(folder.file("out")) == expected)
    // Two, and more when leadership changed besides, as it may on a busy machine.
    let list = try cluster.run("list --json")
    #expect(try figure("coordinators", list) >= 2, "\(list)")
  }

  @Test("a job is cancelled from anywhere, and leaves nothing")
  func cancelled() throws {
    let folder = try TemporaryFolder()
    _ = try text(folder, copies: 100)
    let cluster = try TestCluster(workers: 1)
    _ = try startJob(folder, cluster)
    let job = try waitUntilRunning(cluster)
    // The job must not end before the command has started.
    kill(cluster.workers[0], SIGSTOP)
    #expect(try cluster.run("cancel \(job)") == "0\n")
    kill(cluster.workers[0], SIGCONT)
    #expect(try cluster.run("cancel 123").contains("there is no running or queued job '123'"))
    let log = try waitForEnd(folder)
    #expect(log.contains("cancelled") && log.hasSuffix("exit 1\n"), "\(log)")
    #expect(try cluster.run("list \(job)").contains("cancelled"))
    #expect(Files.entries(in: folder.file("out")) == nil)
  }

  @Test("jobs beyond what the workers take wait in their order, and are listed")
  func severalJobs() throws {
    // One node, because a new leader queues the jobs in the order in which their drivers return.
    let cluster = try TestCluster(nodes: 1, workerArguments: "--no-local-files --max-jobs 1")
    let folders = [try TemporaryFolder(), try TemporaryFolder(), try TemporaryFolder()]
    let expected = try text(folders[0], copies: 150)
    _ = try text(folders[1])
    let short = try text(folders[2])
    _ = try startJob(folders[0], cluster)
    try waitUntilRunning(cluster)
    // The first job must not end before the others are queued.
    for worker in cluster.workers { kill(worker, SIGSTOP) }
    for folder in folders[1...] { _ = try startJob(folder, cluster) }
    try cluster.waitForJobs { $0.count == 3 }
    let list = try cluster.run("list")
    let states = list.split(separator: "\n").dropFirst().dropLast().map {
      $0.split(separator: " ")[2]
    }
    #expect(states == ["running", "waiting", "waiting"], "\(list)")
    // One that waits can be cancelled as one that runs can.
    let second = try #require(list.split(separator: "\n").dropFirst(2).first).prefix { $0 != " " }
    #expect(try cluster.run("cancel \(second)") == "0\n")
    for worker in cluster.workers { kill(worker, SIGCONT) }
    var cancelled = 0
    for (folder, counts) in zip(folders, [expected, short, short]) {
      let log = try waitForEnd(folder)
      if log.contains("cancelled") && log.hasSuffix("exit 1\n") {
        cancelled += 1
      } else {
        #expect(log.hasSuffix("exit 0\n"), "\(log)")
        #expect(try outputLines(folder.file("out")) == counts)
      }
    }
    #expect(cancelled == 1)
  }

  @Test(
    "parts that go into a store are there once, whichever decision the leader dies at",
    arguments: [9, 20, 21])
  func store(decision: Int) throws {
    let folder = try TemporaryFolder()
    let expected = try text(folder, copies: 12)
    let ports = try freePorts(3)
    let server = "127.0.0.1:\(ports[0])"
    let store = try shell(
      "'\(program)' serve --id 1 --shards 16 --peers 1=127.0.0.1:\(ports[2]) --listen \(server) "
        + "--plain 127.0.0.1:\(ports[1]) --data '\(folder.file("store"))' "
        + "> '\(folder.file("store.log"))' 2>&1 & echo $!")
    let process = try #require(pid_t(String(decoding: store, as: UTF8.self).filter(\.isNumber)))
    defer { kill(process, SIGKILL) }
    _ = try shell(
      "for i in $(seq 100); do '\(program)' status --connect \(server) > /dev/null 2>&1 && break; "
        + "sleep 0.1; done")
    // Four maps, 16 shards and the end.
    var attempt = 0
    var place: String { "redis://\(server)/n\(attempt):" }
    let (_, output) = try runLosingLeader(at: decision) {
      attempt += 1
      return "wordcount --input '\(folder.file("text"))' --output \(place) --split 1 --json"
    }
    // What was done before is not done again, unless it is lost.
    #expect(try figure("reduceAttempts", output) <= max(0, 16 - max(0, decision - 4)), "\(output)")
    _ = try shell(
      "'\(program)' mapreduce sort --input \(place) --output '\(folder.file("out"))'")
    #expect(try outputLines(folder.file("out")) == expected)
  }

  @Test("another build is refused, as a worker and as one that asks")
  func otherBuild() throws {
    let folder = try TemporaryFolder()
    let cluster = try TestCluster(nodes: 1, workers: 0)
    let other = folder.file("other")
    _ = try shell("cp '\(program)' '\(other)' && echo >> '\(other)'")
    for command in [
      "worker", "wordcount --input /etc/passwd --output '\(folder.file("out"))'",
    ] {
      let output = try shell(
        "timeout 20 '\(other)' mapreduce \(command) --cluster \(cluster.addresses) 2>&1; echo $?")
      let text = String(decoding: output, as: UTF8.self)
      #expect(text.contains("a different build") && text.hasSuffix("1\n"), "\(text)")
    }
    #expect(Files.entries(in: folder.file("out")) == nil)
  }

  @Test("input that vanishes, or is damaged, is named")
  func badInput() throws {
    let folder = try TemporaryFolder()
    let cluster = try TestCluster()
    let path = try folder.write("bad.gz", Array(repeating: 7, count: 3000))
    let output = try cluster.run("wordcount --input '\(path)' --output '\(folder.file("out"))'")
    #expect(output.contains("bad.gz") && output.hasSuffix("1\n"), "\(output)")
    #expect(Files.entries(in: folder.file("out")) == nil)
  }

  @Test("nobody there is one line and an exit code")
  func nobody() throws {
    let output = try shell(
      "timeout 30 '\(program)' mapreduce list --cluster 127.0.0.1:1 2>&1; echo $?")
    let text = String(decoding: output, as: UTF8.self)
    #expect(
      text.contains("the cluster has no reachable leader") && text.hasSuffix("1\n"), "\(text)")
  }

  @Test("who waits for a cluster to answer is told so")
  func waiting() throws {
    let folder = try TemporaryFolder()
    let output = try shell(
      "timeout 15 '\(program)' mapreduce wordcount --input /etc/passwd --cluster 127.0.0.1:1"
        + " --output '\(folder.file("out"))' 2>&1")
    let text = String(decoding: output, as: UTF8.self)
    #expect(text.contains("the cluster has no reachable leader yet; waiting"), "\(text)")
  }
}

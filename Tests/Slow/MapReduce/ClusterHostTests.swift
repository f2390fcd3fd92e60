import CycladesTransport
import Synchronization
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// One who asks a node for a job and has nothing to do with it; says that it lives, if it does.
private final class IdleDriver: Endpoint {
  private let reactor: Reactor
  private let job: UInt64
  private let session: UInt64
  private let isAlive: Bool
  private var connection: ConnectionID?
  private(set) var isClosed = false
  /// Its job is the one that runs.
  var accepted: () -> Void = {}
  var finished: () -> Void = {}
  var queued: () -> Void = {}
  var refused: () -> Void = {}

  init(
    _ reactor: Reactor, _ node: SocketAddress, job: UInt64, session: UInt64? = nil, isAlive: Bool
  ) throws {
    self.reactor = reactor
    self.job = job
    self.session = session ?? job
    self.isAlive = isAlive
    connection = reactor.connect(
      to: node, mode: .frames(maximumSize: Frame.maximumSize), endpoint: self)
  }

  func opened(_ connection: ConnectionID) {
    let setup = JobSetup(
      name: "wordcount", version: 1, arguments: [], partitions: 1, badRecordLimit: 0)
    let order = JobSpec(
      id: job, setup: setup, splits: [], fileCount: 0, timeoutMilliseconds: 1000, backups: false)
    var frame = Frame(.submit, job: job)
    frame.payload =
      Submission(
        build: 1, spec: order, driver: DriverAddress(address: .loopback(port: 1), session: session),
        token: 1
      ).payload
    reactor.send(connection, frame)
    if isAlive { live(connection) }
  }

  private func live(_ connection: ConnectionID) {
    guard !isClosed else { return }
    reactor.send(connection, Frame(.heartbeat, job: job))
    _ = reactor.schedule(after: .milliseconds(50)) { [weak self] in self?.live(connection) }
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    if Frame.kind(of: bytes) == .accepted { accepted() }
    if Frame.kind(of: bytes) == .finished { finished() }
    if Frame.kind(of: bytes) == .progress { queued() }
    if Frame.kind(of: bytes) == .refused { refused() }
  }

  func close() { if let open = connection.take() { reactor.close(open, flush: false) } }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) { isClosed = true }
}

/// A node that listens and does nothing.
private final class IdleNode: Endpoint {
  private let heard: (FrameKind?) -> Void
  init(_ heard: @escaping (FrameKind?) -> Void) { self.heard = heard }
  func received(_ connection: ConnectionID, frame: Bytes) { heard(Frame.kind(of: frame)) }
}

/// A store that takes everything.
private final class Sink: PartStore {
  func partition(ofKey text: RawSpan) -> Int { text.byteCount % 2 }
  func check(_ part: KeptPart) {}
  func write(
    _ part: KeptPart, partition: Int,
    _ ended: @escaping @Sendable (Result<Void, MapReduceError>) -> Void
  ) { ended(.success(())) }
}

@Suite("Nodes, workers and drivers of a cluster, one by one", .timeLimit(.minutes(5)), .serialized)
struct ClusterHostTests {
  @Test("a driver that says nothing is passed over, and one that lives is not")
  func silentDriver() async throws {
    let ledger = Ledger()
    try await blocking {
      let reactor = try Reactor(ReactorConfiguration(), logger: quiet)
      let node = NodeHost(
        on: reactor, jobs: .builtin, build: 1, jobLog: ledger, diesAtDecision: nil)
      node.driverTimeoutTicks = 8
      let address = try node.listen(on: .loopback())
      node.learn(nodes: [address], isLeaderKnown: true, isLeading: true)
      let silent = try IdleDriver(reactor, address, job: 1, isAlive: false)
      var next: IdleDriver?
      var (isPassedOver, isKept) = (false, false)
      silent.accepted = {
        next = try? IdleDriver(reactor, address, job: 2, isAlive: true)
        next?.accepted = {
          // Longer than one that is silent may stay.
          _ = reactor.schedule(after: .milliseconds(1200)) {
            (isPassedOver, isKept) = (silent.isClosed, next?.isClosed == false)
            reactor.stop()
          }
        }
      }
      _ = reactor.schedule(after: .seconds(30)) { reactor.stop() }
      try reactor.run()
      silent.accepted = {}
      next?.accepted = {}
      #expect(isPassedOver && isKept)
    }
  }

  @Test(
    "a job that is submitted twice is refused only if its first driver is alive",
    arguments: [false, true])
  func secondDriver(isFirstAlive: Bool) async throws {
    let ledger = Ledger()
    let answer: FrameKind? = try await blocking {
      let reactor = try Reactor(ReactorConfiguration(), logger: quiet)
      let node = NodeHost(
        on: reactor, jobs: .builtin, build: 1, jobLog: ledger, diesAtDecision: nil)
      let address = try node.listen(on: .loopback())
      node.learn(nodes: [address], isLeaderKnown: true, isLeading: true)
      let first = try IdleDriver(reactor, address, job: 1, isAlive: isFirstAlive)
      var second: IdleDriver?
      var answer: FrameKind?
      func end(_ kind: FrameKind) {
        answer = answer ?? kind
        node.close()
        reactor.stop()
      }
      first.accepted = {
        second = try? IdleDriver(reactor, address, job: 1, session: 2, isAlive: true)
        // The connection of a dead driver outlasts the second submission.
        second?.queued = { if !isFirstAlive { first.close() } }
        second?.accepted = { end(.accepted) }
        second?.refused = { end(.refused) }
      }
      _ = reactor.schedule(after: .seconds(30)) { reactor.stop() }
      try reactor.run()
      first.accepted = {}
      second = nil
      return answer
    }
    #expect(answer == (isFirstAlive ? .refused : .accepted))
  }

  @Test("a job that is cancelled during a failover does not start over")
  func cancelledInFailover() async throws {
    let ledger = Ledger()
    func submitToNewLeader() async throws -> FrameKind? {
      try await blocking {
        let reactor = try Reactor(ReactorConfiguration(), logger: quiet)
        let node = NodeHost(
          on: reactor, jobs: .builtin, build: 1, jobLog: ledger, diesAtDecision: nil)
        let address = try node.listen(on: .loopback())
        node.learn(nodes: [address], isLeaderKnown: true, isLeading: true)
        let driver = try IdleDriver(reactor, address, job: 1, isAlive: true)
        var answer: FrameKind?
        func end(_ kind: FrameKind) {
          answer = kind
          node.close()
          reactor.stop()
        }
        driver.accepted = { end(.accepted) }
        driver.finished = { end(.finished) }
        try reactor.run()
        (driver.accepted, driver.finished) = ({}, {})
        return answer
      }
    }
    #expect(try await submitToNewLeader() == .accepted)
    #expect(try await MapReduce.cancel(1, in: ledger))
    #expect(try await submitToNewLeader() == .finished)
  }

  @Test("who waits for a job tells the node again and again that it lives")
  func livingDriver() async throws {
    let folder = try TemporaryFolder()
    let job = JobConfiguration(
      job: "wordcount", inputs: [try folder.write("text", "a\n")], output: folder.file("out"))
    let cancellation = JobCancellation()
    let address = Mutex<SocketAddress?>(nil)
    let thread = try ReactorThread.start(
      name: "idle", configuration: ReactorConfiguration(), logger: quiet
    ) { reactor in
      let node = IdleNode { if $0 == .heartbeat { cancellation.cancel() } }
      let listener = try reactor.listen(
        on: .loopback(), mode: .frames(maximumSize: Frame.maximumSize), endpoint: node)
      address.withLock { $0 = listener.address }
    }
    let cluster = JobCluster(nodes: [try #require(address.withLock { $0 })])
    let error = await #expect(throws: MapReduceError.self) {
      try await blocking {
        try MapReduce.run(
          job, jobs: .builtin, cluster: cluster, logger: quiet, cancellation: cancellation)
      }
    }
    #expect(error?.code == .cancelled)
    thread.stop()
    await thread.finished()
  }

  /// Works for a cluster until it cannot, or need not; returns why it could not.
  private func work(
    _ cluster: JobCluster, spill: String, _ cancellation: JobCancellation
  ) async throws -> MapReduceError? {
    var configuration = ClusterWorkerConfiguration()
    configuration.spillFolder = spill
    let settings = configuration
    return try await blocking {
      let reactor = try Reactor(try .ofLocalJob(), logger: quiet)
      let worker = ClusterWorkerHost(
        on: reactor, nodes: cluster.nodes, settings, jobs: sinkJobs,
        build: try WorkerProcess.buildDigest(of: "/proc/self/exe"), cancellation: cancellation)
      try worker.start()
      try reactor.run()
      return worker.failure
    }
  }

  // Two workers in one process share what only a trap would read.
  @Test("a worker whose disk fails leaves its tasks to others", .disabled(if: isSanitized))
  func failingDisk() async throws {
    let folder = try TemporaryFolder()
    // A second for the first line, so that both workers are there when the parts are begun.
    var configuration = JobConfiguration(
      job: "slow", inputs: [try folder.write("text", "abc\nlong\n")], output: folder.file("out"))
    configuration.partitions = 2
    configuration.format = .textPairs
    configuration.store = [1]
    configuration.overwrites = true
    let (job, disk, nowhere) = (configuration, folder.path, folder.file("nowhere"))
    try await CustomCluster.with { cluster in
      let (cluster, cancellation) = (cluster.address, JobCancellation())
      func run() async throws -> JobSummary {
        try await blocking {
          try MapReduce.run(job, jobs: sinkJobs, cluster: cluster, logger: quiet)
        }
      }
      async let bad = work(cluster, spill: nowhere, JobCancellation())
      async let good = work(cluster, spill: disk, cancellation)
      let summary = try await run()
      #expect(summary.outputRecords == 2 && summary.workersLost == 1)
      #expect(try await bad?.code == .spill)
      cancellation.cancel()
      #expect(try await good == nil)
      // Nobody else is there.
      let end = JobCancellation()
      async let last = work(cluster, spill: nowhere, end)
      let error = await #expect(throws: MapReduceError.self) { try await run() }
      end.cancel()
      #expect(error?.code == .spill && error?.message.contains("worker at 127.0.0.1:") == true)
      #expect(try await last?.code == .spill)
    }
  }
}

/// Jobs whose output goes into a sink.
private let sinkJobs = {
  var jobs = customJobs
  jobs.openStore = { _ in Sink() }
  return jobs
}()

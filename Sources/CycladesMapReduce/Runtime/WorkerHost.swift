internal import CycladesTransport
internal import Glibc

/// A local worker process, which is started by its coordinator for one job and exits with it.
final class WorkerHost: Endpoint {
  private let reactor: Reactor
  private let jobs: JobRegistry
  private let bootstrap: WorkerBootstrap
  private let build: UInt64
  private lazy var tasks = WorkerJobs(
    on: reactor, settings,
    coordinator: { [port = bootstrap.port] in .loopback(port: port) }
  ) { [unowned self] in reactor.send(control, $0) }
  private var port: UInt16 = 0
  private var control = ConnectionID(rawValue: 0)
  /// The error that stopped the worker, if any.
  private(set) var failure: MapReduceError?

  init(on reactor: Reactor, jobs: JobRegistry, bootstrap: WorkerBootstrap, build: UInt64) {
    self.reactor = reactor
    self.jobs = jobs
    self.bootstrap = bootstrap
    self.build = build
  }

  private var settings: ClusterWorkerConfiguration {
    var settings = ClusterWorkerConfiguration()
    settings.memoryBytes = bootstrap.memoryBytes
    settings.spillFolder = bootstrap.spillFolder
    settings.allowsCommands = true
    return settings
  }

  /// Listens for other workers, then connects to the coordinator, which will name this one to them.
  func start() throws {
    port = try tasks.listen().port
    control = reactor.connect(
      to: .loopback(port: bootstrap.port), mode: .frames(maximumSize: Frame.maximumSize),
      endpoint: self)
  }

  private func stop(_ error: MapReduceError?) {
    failure = failure ?? error
    tasks.leave(bootstrap.job)
    reactor.stop()
  }

  func opened(_ connection: ConnectionID) {
    var frame = Frame(.hello, job: bootstrap.job)
    frame.payload =
      Hello(token: bootstrap.token, build: build, process: Int(getpid()), port: port).payload
    reactor.send(control, frame)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    // This is how a job normally ends, and is indistinguishable from a coordinator crash.
    stop(
      tasks.ids.isEmpty
        ? MapReduceError(.worker, "lost the connection to the coordinator: \(reason)") : nil)
  }

  /// Starts the job, or reports why it cannot and exits. Any other worker would fail the same way.
  private func begin(_ welcome: Welcome) {
    do { try tasks.begin(welcome, job: bootstrap.job, registry: jobs) } catch {
      let error = MapReduceError(wrapping: error)
      var frame = Frame(.refused, job: bootstrap.job)
      frame.payload = error.payload
      reactor.send(control, frame)
      failure = error
      reactor.close(control, flush: true)
    }
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    do {
      let frame = try Frame(verifying: bytes)
      guard frame.job == bootstrap.job else {
        throw MapReduceError(
          .protocolViolation, "the coordinator sent a frame that belongs to another job")
      }
      switch (frame.kind, tasks[frame.job]) {
      case (.welcome, nil): try begin(Welcome(frame.payload))
      case (.refused, nil): stop(try MapReduceError(frame.payload))
      case (_, let job): try job?.handle(frame)
      }
    } catch {
      stop(MapReduceError(wrapping: error))
    }
  }
}

internal import CycladesTransport

/// The jobs of a worker. Their tasks take turns on its thread, and share its memory and its port.
final class WorkerJobs: Endpoint {
  private let reactor: Reactor
  private let settings: ClusterWorkerConfiguration
  private let coordinator: () -> SocketAddress
  private let send: (Frame) -> Void
  private let usage = BlockStore.Usage()
  private var jobs: [UInt64: WorkerTasks] = [:]
  /// The job that each connection of another worker belongs to.
  private var routes: [ConnectionID: UInt64] = [:]
  /// Forwards crash reports when the coordinator uses TLS.
  private var relay: CrashReportRelay?
  /// See `WorkerTasks.resign`.
  var resign: ((MapReduceError) -> Void)?

  init(
    on reactor: Reactor, _ settings: ClusterWorkerConfiguration,
    coordinator: @escaping () -> SocketAddress, send: @escaping (Frame) -> Void
  ) {
    self.reactor = reactor
    self.settings = settings
    self.coordinator = coordinator
    self.send = send
  }

  /// Listens for other workers, and returns the bound address.
  func listen() throws -> SocketAddress {
    relay = try reactor.ownFrameTLS.map { try CrashReportRelay($0, reactor.logger) }
    return try reactor.listen(
      on: settings.listen, mode: .frames(maximumSize: Frame.maximumSize), endpoint: self
    ).address
  }

  var ids: [UInt64] { Array(jobs.keys) }

  subscript(job: UInt64) -> WorkerTasks? { jobs[job] }

  /// Joins or rejoins a job. Throws if this process can never run it.
  func begin(_ welcome: Welcome, job: UInt64, registry: JobRegistry) throws {
    let tasks =
      jobs[job]
      ?? WorkerTasks(
        on: reactor, settings, usage: usage,
        coordinator: { [relay, coordinator] in relay?.route(to: coordinator()) ?? coordinator() },
        send: send)
    tasks.resign = resign
    try tasks.begin(welcome, job: job, jobs: registry)
    jobs[job] = tasks
    divideMemory()
  }

  /// Drops a job and all its data.
  func leave(_ job: UInt64) {
    jobs.removeValue(forKey: job)?.leave()
    divideMemory()
  }

  private func divideMemory() {
    let shares = min(jobs.count, settings.memoryBytes / MemoryShare.ample)
    for tasks in jobs.values {
      tasks.setShare(MemoryShare(budget: settings.memoryBytes, threads: shares))
    }
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    if routes[connection] == nil { routes[connection] = try? Frame(verifying: bytes).job }
    guard let job = routes[connection], let tasks = jobs[job] else {
      return reactor.close(connection, flush: false, reason: .protocolViolation)
    }
    tasks.server.received(connection, frame: bytes)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if let job = routes.removeValue(forKey: connection) {
      jobs[job]?.server.closed(connection, reason)
    }
  }
}

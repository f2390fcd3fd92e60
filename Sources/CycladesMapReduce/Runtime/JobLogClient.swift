public import CycladesReplication
internal import CycladesTransport

/// A connection to the job log, such as a `Replica` of `JobLedger`.
public protocol DecisionLog: Sendable {
  /// Replicates and applies a command, and returns the state machine's reply.
  func propose(_ command: [UInt8]) async throws -> [UInt8]
  /// Runs a query and returns its reply.
  func read(_ query: [UInt8]) async throws -> [UInt8]
}

extension Replica: DecisionLog {}

/// A coordinator's client of the job log. It sends commands one at a time and delivers the
/// responses on the reactor in the same order.
final class JobLogClient {
  /// The outcome of a request.
  enum Response: Sendable {
    case record(JobRecord)
    case logged(Decision)
    case refused(MapReduceError)
  }

  private enum Request: Sendable {
    case announce(name: String, maps: Int, partitions: Int, session: UInt64)
    case decide(Decision)
    case cancel
  }

  private let requests: AsyncStream<Request>.Continuation

  /// Keeps the runner alive until the last response. It is used only on the reactor's thread.
  private struct Requester: @unchecked Sendable {
    let runner: CoordinatorRunner
  }

  init(_ jobLog: any DecisionLog, job: UInt64, for runner: CoordinatorRunner, on reactor: Reactor) {
    let (stream, requests) = AsyncStream.makeStream(of: Request.self)
    self.requests = requests
    let requester = Requester(runner: runner)
    let mailbox = reactor.mailbox
    Task {
      var incarnation = 0
      for await request in stream {
        let response = await JobLogClient.send(jobLog, job, request, &incarnation)
        // If the reactor has stopped, still send the queued requests, which record how the job
        // ended.
        if !mailbox.post({ requester.runner.answered(response) }) { requests.finish() }
      }
    }
  }

  func announce(_ job: JobSpec, session: UInt64) {
    requests.yield(
      .announce(
        name: job.setup.name, maps: job.splits.count, partitions: job.setup.partitions,
        session: session))
  }

  func propose(_ decision: Decision) { requests.yield(.decide(decision)) }

  /// Records that the job was cancelled.
  func cancel() { requests.yield(.cancel) }

  /// Ends the stream of requests.
  func close() { requests.finish() }

  private static func send(
    _ jobLog: any DecisionLog, _ job: UInt64, _ request: Request, _ incarnation: inout Int
  ) async -> Response {
    var writer = PayloadWriter()
    switch request {
    case .announce(let name, let maps, let partitions, let session):
      writer.put(JobLedger.Verb.announce.rawValue)
      writer.put(job)
      writer.put(name)
      writer.put(maps)
      writer.put(partitions)
      writer.put(session)
    case .decide(let decision):
      writer.put(JobLedger.Verb.decide.rawValue)
      writer.put(job)
      writer.put(incarnation)
      decision.write(&writer)
    case .cancel:
      writer.put(JobLedger.Verb.cancel.rawValue)
      writer.put(job)
      writer.put(incarnation)
    }
    do {
      // Announcing a cancelled job starts it over, which is only right for a new driver.
      if case .announce(_, _, _, let session) = request, session != 0,
        try JobLedger.contents(await jobLog.read([])).jobs.contains(where: {
          $0 == job && $1.session == session && $1.isCancelled
        })
      {
        return .refused(JobCancellation.error)
      }
      let reply = try await jobLog.propose(writer.bytes)
      var reader = ByteReader(reply.rawSpan)
      switch (JobLedger.Verb(rawValue: try reader.readCount()), request) {
      case (.done, .announce):
        let record = try JobRecord(&reader)
        incarnation = record.incarnation
        return .record(record)
      case (.done, .decide(let decision)): return .logged(decision)
      case (.cancelled, _): return .refused(JobCancellation.error)
      default:
        return .refused(
          MapReduceError(.ledger, "another coordinator has taken over the job"))
      }
    } catch {
      return .refused(
        MapReduceError(
          .ledger, "the job log is unavailable; run the same job again to resume it", cause: error))
    }
  }
}

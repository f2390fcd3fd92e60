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
@safe final class LedgerLink {
  /// The outcome of a request.
  enum Answer: Sendable {
    case record(JobRecord)
    case logged(Decision)
    case refused(MapReduceError)
  }

  private enum Question: Sendable {
    case announce(name: String, maps: Int, partitions: Int, session: UInt64)
    case decide(Decision)
    case cancel
  }

  private let questions: AsyncStream<Question>.Continuation

  /// Keeps the runner alive until the last response. It is used only on the reactor's thread.
  private struct Asker: @unchecked Sendable {
    let driver: JobDriver
  }

  init(_ ledger: any DecisionLog, job: UInt64, for driver: JobDriver, on reactor: Reactor) {
    let (stream, questions) = AsyncStream.makeStream(of: Question.self)
    self.questions = questions
    let asker = Asker(driver: driver)
    let mailbox = reactor.mailbox
    Task {
      var incarnation = 0
      for await question in stream {
        let answer = await LedgerLink.ask(ledger, job, question, &incarnation)
        // If the reactor has stopped, still send the queued requests, which record how the job
        // ended.
        if !mailbox.post({ asker.driver.answered(answer) }) { questions.finish() }
      }
    }
  }

  func announce(_ job: JobOrder, session: UInt64) {
    questions.yield(
      .announce(
        name: job.setup.name, maps: job.splits.count, partitions: job.setup.partitions,
        session: session))
  }

  func propose(_ decision: Decision) { questions.yield(.decide(decision)) }

  /// Records that the job was cancelled.
  func cancel() { questions.yield(.cancel) }

  /// Ends the stream of requests.
  func close() { questions.finish() }

  private static func ask(
    _ ledger: any DecisionLog, _ job: UInt64, _ question: Question, _ incarnation: inout Int
  ) async -> Answer {
    var writer = PayloadWriter()
    switch question {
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
      var reader = PayloadReader(try await ledger.propose(writer.bytes))
      switch (JobLedger.Verb(rawValue: try reader.number()), question) {
      case (.done, .announce):
        let record = try JobRecord(&reader)
        incarnation = record.incarnation
        return .record(record)
      case (.done, .decide(let decision)): return .logged(decision)
      case (.cancelled, _): return .refused(JobCancellation.error)
      default:
        return .refused(
          MapReduceError(.ledger, "another coordinator has taken the job over"))
      }
    } catch {
      return .refused(MapReduceError(.ledger, "the job's ledger does not answer", cause: error))
    }
  }
}

import CycladesTransport
import Logging

/// A reactor thread that asks peers before the node has a reactor of its own, and ends with one result.
struct ProbeThread<Value: Sendable> {
  typealias SetUp = @Sendable (Reactor, _ done: @escaping (Value) -> Void) -> Void

  private let thread: ReactorThread
  private let value = Lock<Value?>(nil)

  init(_ options: ReactorConfiguration, _ logger: Logger, _ setUp: @escaping SetUp)
    throws(ReplicationError)
  {
    do {
      thread = try ReactorThread.start(name: "probe", configuration: options, logger: logger) {
        [value] reactor in
        setUp(reactor) { found in
          value.withLock { $0 = found }
          reactor.schedule(after: .zero) { reactor.stop() }
        }
      }
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
  }

  /// Cancelling the task stops the thread.
  func result() async throws(ReplicationError) -> Value {
    await withTaskCancellationHandler {
      await thread.finished()
    } onCancel: { [thread] in
      thread.stop()
    }
    return try take()
  }

  func blockingResult() throws(ReplicationError) -> Value {
    thread.join()
    return try take()
  }

  private func take() throws(ReplicationError) -> Value {
    if let found = value.withLock({ $0 }) { return found }
    guard let failure = thread.failure else { throw .cancelled }
    throw ReplicationError(.ioFailed, "cannot ask the peers: \(failure)")
  }
}

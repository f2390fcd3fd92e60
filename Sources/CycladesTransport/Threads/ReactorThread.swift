internal import CCycladesReactor
internal import Dispatch
public import Logging
import Synchronization

/// A thread that runs one reactor (event loop).
public final class ReactorThread: Sendable {
  private enum Phase {
    case running(waiters: [CheckedContinuation<Void, Never>])
    case ended(failure: (any Error)?, statistics: ReactorStatistics)
  }
  private let phase = Mutex(Phase.running(waiters: []))
  private let ended = DispatchSemaphore(value: 0)

  /// The thread's name.
  public let name: String
  /// The mailbox through which other threads run code on the reactor.
  public let mailbox: Mailbox
  /// The thread as an executor of tasks and actors.
  public let executor: ReactorExecutor

  private init(name: String, _ reactor: Reactor) {
    self.name = name
    mailbox = reactor.mailbox
    executor = reactor.executor
  }

  /// Starts a named thread, makes a reactor on it, runs `setUp` there, then the reactor.
  ///
  /// Returns when `setUp` is done and the reactor is about to run. Rethrows an error of the reactor
  /// or of `setUp`, in which case nothing is left running.
  public static func start(
    name: String, configuration: ReactorConfiguration = ReactorConfiguration(), logger: Logger,
    setUp: @escaping @Sendable (Reactor) throws -> Void
  ) throws -> ReactorThread {
    let outcome = ThreadOutcome<ReactorThread>()
    let isStarted = startThread(name: name) {
      do {
        let reactor = try Reactor(configuration, logger: logger)
        let thread = ReactorThread(name: name, reactor)
        do {
          try setUp(reactor)
          try reactor.prepare()
        } catch {
          reactor.release()
          throw error
        }
        outcome.set(.success(thread))
        thread.run(reactor)
      } catch {
        outcome.set(.failure(error))
      }
    }
    guard isStarted else {
      throw TransportError(.threadFailed, "cannot start the thread \(name)")
    }
    return try outcome.wait()
  }

  /// Runs `body` on the reactor's thread. Any other thread can wait for the result.
  package func call<Value: Sendable>(
    _ body: @escaping @Sendable (Reactor) throws -> Value
  ) -> ThreadOutcome<Value> {
    let outcome = ThreadOutcome<Value>()
    mailbox.post { reactor in
      outcome.set(Result { try body(reactor) })
    } orDropped: {
      outcome.set(.failure(TransportError(.threadFailed, "the reactor has stopped")))
    }
    return outcome
  }

  private func run(_ reactor: Reactor) {
    var failure: (any Error)?
    // When threads outnumber processors, this lets an iteration serve more connections. It saved 10
    // to 20 % of the processor time of three replicas and their clients on two cores.
    cyc_thread_gather()
    do {
      try reactor.runTurns()
    } catch {
      reactor.logger.error("reactor failed", metadata: ["thread": "\(name)", "error": "\(error)"])
      failure = error
    }
    let waiters = phase.withLock { phase in
      guard case .running(let waiters) = phase else { return [CheckedContinuation<Void, Never>]() }
      phase = .ended(failure: failure, statistics: reactor.statistics)
      return waiters
    }
    ended.signal()
    for waiter in waiters { waiter.resume() }
  }

  /// Asks the reactor to stop gracefully (see `Reactor.run`), and returns without waiting.
  public func stop() { mailbox.post { $0.stop() } }

  /// Blocks until the reactor has stopped.
  public func join() {
    ended.wait()
    ended.signal()
  }

  /// Waits until the reactor has stopped.
  public func finished() async {
    await withCheckedContinuation { waiter in
      let isOver = phase.withLock { phase in
        guard case .running(let waiters) = phase else { return true }
        phase = .running(waiters: waiters + [waiter])
        return false
      }
      if isOver { waiter.resume() }
    }
  }

  /// The error that ended the reactor, if it failed.
  public var failure: (any Error)? {
    phase.withLock { phase in
      guard case .ended(let failure, _) = phase else { return nil }
      return failure
    }
  }

  /// The reactor's statistics once it has stopped. The gauges are zero unless something leaked.
  public var finalStatistics: ReactorStatistics? {
    phase.withLock { phase in
      guard case .ended(_, let statistics) = phase else { return nil }
      return statistics
    }
  }
}

/// A one-shot future that passes the result of a call to a waiting thread.
package final class ThreadOutcome<Value: Sendable>: Sendable {
  private let outcome = Mutex<Result<Value, any Error>?>(nil)
  private let isKnown = DispatchSemaphore(value: 0)

  package init() {}

  /// Sets the result. Only the first call has an effect.
  package func set(_ result: Result<Value, any Error>) {
    outcome.withLock { $0 = $0 ?? result }
    isKnown.signal()
  }

  /// Blocks until the call has completed, and returns or throws its result.
  package func wait() throws -> Value {
    isKnown.wait()
    isKnown.signal()
    return try outcome.withLock { $0! }.get()
  }
}

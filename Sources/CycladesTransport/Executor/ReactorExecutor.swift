extension ReactorExecutor {
  /// Runs `body` with the reactor on its thread, from any task, and returns what it returned.
  ///
  /// This is how `async` code uses the reactor's own API for listeners, connections, timers and
  /// files. Throws `.closed` if the reactor has stopped, and the error of `body`.
  public nonisolated(nonsending) func withReactor<R: Sendable>(
    _ body: @escaping @Sendable (Reactor) throws -> R
  ) async throws -> R {
    if isCurrent, let reactor { return try body(reactor) }
    return try await withCheckedThrowingContinuation { continuation in
      mailbox.post { reactor in
        continuation.resume(with: Result { try body(reactor) })
      } orDropped: {
        continuation.resume(throwing: TransportError.reactorStopped)
      }
    }
  }

  /// Sleeps on a timer of the reactor, which avoids the two thread hops of `Task.sleep`.
  ///
  /// Throws `CancellationError` when the task is cancelled, `.closed` when the reactor has stopped.
  /// A reactor that stops meanwhile ends the wait at once, with the same error.
  public nonisolated(nonsending) func sleep(for duration: Duration) async throws {
    let sleeper = Sleeper(self)
    let ending = await withTaskCancellationHandler {
      await Resumption.wait { sleeper.start(duration, $0) }
    } onCancel: {
      sleeper.cancel()
    }
    switch ending {
    case .over: return
    case .cancelled: throw CancellationError()
    case .stopped: throw TransportError.reactorStopped
    }
  }

  /// Runs `body` on the reactor's thread: at once if that is the current thread, otherwise through
  /// the mailbox. Returns false if the reactor has stopped.
  func perform(_ body: @escaping @Sendable (Reactor) -> Void) -> Bool {
    guard isCurrent, let reactor else { return mailbox.post(body) }
    body(reactor)
    return true
  }

  /// Like `perform(_:)`, but runs `dropped` instead if the reactor stops or fails first.
  func perform(
    _ body: @escaping @Sendable (Reactor) -> Void, orDropped dropped: @escaping @Sendable () -> Void
  ) {
    guard isCurrent, let reactor else { return mailbox.post(body, orDropped: dropped) }
    body(reactor)
  }
}

/// The state of one call of `sleep`. Unchecked: except for the executor, it is accessed only on the
/// reactor's thread until the reactor has stopped.
private final class Sleeper: @unchecked Sendable {
  enum Ending: Sendable { case over, cancelled, stopped }
  private let executor: ReactorExecutor
  private var continuation: Resumption<Ending>?
  private var timer: Timer?
  private var isCancelled = false

  init(_ executor: ReactorExecutor) { self.executor = executor }

  func start(_ duration: Duration, _ continuation: Resumption<Ending>) {
    executor.perform { reactor in
      guard !self.isCancelled else { return continuation.resume(.cancelled) }
      self.continuation = continuation
      // Timers count from the start of the iteration, which would end the sleep early.
      self.timer = reactor.schedule(after: duration + (reactor.clock - reactor.now)) {
        self.end(.over)
      } orDropped: {
        self.end(.stopped)
      }
    } orDropped: {
      continuation.resume(.stopped)
    }
  }

  func cancel() {
    _ = executor.perform { reactor in
      self.isCancelled = true
      guard let timer = self.timer else { return }
      reactor.cancel(timer)
      self.end(.cancelled)
    }
  }

  private func end(_ ending: Ending) {
    timer = nil
    continuation?.resume(ending)
    continuation = nil
  }
}

import CycladesTransport
import Logging

/// The life of a call: its start, cancellation, timeout and completion.
extension StoreClient {
  /// The age from which a call notices the cancellation of its task.
  private static let lateAfter = Duration.milliseconds(20)

  /// Performs calls together, and returns their results in the same order.
  func perform(_ calls: [Call], by deadline: ContinuousClock.Instant? = nil) async -> [CallResult] {
    if calls.isEmpty { return [] }
    return await withTaskCancellationHandler {
      await results(of: calls, by: deadline ?? .now + configuration.timeout)
    } onCancel: {
      Task { await self.cancel(calls) }
    }
  }

  /// A method, because a closure that does not capture the actor would run on another thread.
  private func results(of calls: [Call], by deadline: ContinuousClock.Instant) async -> [CallResult]
  {
    await withCheckedContinuation { continuation in
      let batch = CallBatch(count: calls.count, continuation)
      for (index, call) in calls.enumerated() {
        call.isCancelled = Task.isCancelled
        call.handler = { batch.complete(index, $0) }
        begin(call, by: deadline)
      }
    }
  }

  func cancel(_ calls: [Call]) {
    for call in calls {
      call.isCancelled = true
      if call.index != nil { fail(call, .cancelled, "the task was cancelled") }
    }
  }

  /// Starts a command of the client's own.
  func begin(
    _ command: StoreCommand, _ route: Route, within limit: Duration,
    _ handler: @escaping (CallResult) -> Void
  ) {
    let call = Call(command, route)
    call.handler = handler
    begin(call, by: .now + limit)
  }

  func begin(_ call: Call, by deadline: ContinuousClock.Instant) {
    if isClosed { return complete(call, .failure(.closedClient)) }
    if call.isCancelled { return fail(call, .cancelled, "the task was cancelled") }
    guard pendingCount < configuration.commandsMax else {
      let message =
        "\(pendingCount) commands are already waiting for replies; "
        + "send fewer at once or raise commandsMax"
      return complete(call, .failure(StoreClientError(.overloaded, .notDone, message)))
    }
    call.index = calls.count
    calls.append(call)
    call.weight = call.group?.members.count ?? 1
    pendingCount += call.weight
    if !isTicking { startTicking() }
    guard call.awaitedCount == 0 else { return }
    call.deadline = deadline
    dispatch(call)
  }

  /// Fails a call with an error that carries its outcome.
  func fail(
    _ call: Call, _ code: StoreClientError.Code, _ reason: String,
    _ serverError: StoreServerError? = nil
  ) {
    let mayHaveRun = call.mayHaveRun || call.isInFlight
    let outcome: StoreClientError.Outcome =
      mayHaveRun && call.effect != .none ? .unknown : .notDone
    complete(
      call, .failure(StoreClientError(code, outcome, "\(call.name): \(reason)", serverError)))
  }

  func complete(_ call: Call, _ result: CallResult) {
    if call.isComplete { return }
    if let index = call.index.take() {
      pendingCount -= call.weight
      let last = calls.removeLast()
      if last !== call {
        last.index = index
        calls[index] = last
      }
    }
    call.complete(result)
    if let group = call.group {
      complete(group, of: call, result)
    } else {
      statistics.commands += 1
    }
    if let number = call.number.take() {
      number.shard.complete(number)
      admitWaiting(number.shard)
    }
    if !call.successors.isEmpty { continuePipeline(after: call, result) }
  }

  /// Runs the timer for retries and timeouts while calls are pending.
  private func startTicking() {
    isTicking = true
    Task(executorPreference: executor) { [weak self, executor] in
      while await self?.tick() == true {
        guard (try? await executor.sleep(for: .milliseconds(10))) != nil else {
          // Without the reactor no timer fires and no connection is served.
          await self?.close(because: "the client's reactor has stopped")
          return
        }
      }
    }
  }

  /// Retries the calls that are due, and times out late calls and stalled connections. Returns
  /// false when no call is pending.
  private func tick() -> Bool {
    let now = ContinuousClock.now
    let lateDeadline = now + configuration.timeout - Self.lateAfter
    for call in calls where !call.isComplete {
      if let deadline = call.deadline, deadline <= lateDeadline { call.makeCancellable() }
      if let deadline = call.deadline, deadline <= now {
        let hint = call.route.needsPlainPort ? plainPorts.hint : ""
        fail(call, .timedOut, "no reply within \(configuration.timeout)\(hint)")
      } else if let due = call.retryAt, due <= now {
        call.retryAt = nil
        dispatch(call)
      }
    }
    for link in links.values {
      guard let since = link.stalledSince(now), now - since > configuration.replyTimeout else {
        continue
      }
      logger.debug(
        "closing a connection to an unresponsive server", metadata: ["server": "\(link.address)"])
      link.task?.cancel()
      connectionLost(link)
    }
    isTicking = !calls.isEmpty && !isClosed
    return isTicking
  }
}

extension StoreClientError {
  static var closedClient: Self { Self(.closed, .notDone, "the client was closed") }
}

/// Collects the results of calls that one task waits for. Unchecked: isolated to the client's actor.
private final class CallBatch: @unchecked Sendable {
  private var results: [CallResult]
  private var missing: Int
  private let continuation: CheckedContinuation<[CallResult], Never>

  init(count: Int, _ continuation: CheckedContinuation<[CallResult], Never>) {
    results = [CallResult](repeating: .success(.null), count: count)
    missing = count
    self.continuation = continuation
  }

  func complete(_ index: Int, _ result: CallResult) {
    results[index] = result
    missing -= 1
    if missing == 0 { continuation.resume(returning: results) }
  }
}

import Logging
import Synchronization

/// A lock that was granted: runs the body, renews the lease meanwhile, and releases it.
final class HeldLock: Sendable {
  /// How the body ended.
  enum Ending<Value: Sendable> {
    /// The lock was held for as long as the body ran.
    case held(Result<Value, any Error>)
    case lost(StoreClientError)
  }

  private struct State {
    /// When the last successful renewal was sent. The server restarted the lease after that.
    var renewedAt: ContinuousClock.Instant
    /// Why the body was cancelled.
    var loss: String?
  }

  private let queue: LockQueue
  private let ticket: LockQueue.Ticket
  private let token: UInt64
  private let lease: Duration
  private let state: Mutex<State>

  init(
    _ queue: LockQueue, _ ticket: LockQueue.Ticket, token: UInt64, lease: Duration,
    renewedAt: ContinuousClock.Instant
  ) {
    self.queue = queue
    self.ticket = ticket
    self.token = token
    self.lease = lease
    state = Mutex(State(renewedAt: renewedAt))
  }

  /// When the body is cancelled. The last fifth of the lease is for it to stop, and for clock skew.
  private var deadline: ContinuousClock.Instant { state.withLock { $0.renewedAt } + lease * 4 / 5 }

  private var expired: String { "its lease of \(lease) could not be renewed in time" }
  private static let removed =
    "its lease expired on the server, or its keys were evicted or deleted"

  func run<Value: Sendable>(
    _ body: @escaping @Sendable (UInt64) async throws -> Value
  ) async -> Ending<Value> {
    // These tasks are unstructured so that the lease is renewed until the body has returned, even
    // after the caller is cancelled. The timer is separate because a renewal can hang.
    let work = Task { [token] in try await body(token) }
    let lose: @Sendable (String) -> Void = { reason in
      self.state.withLock { $0.loss = $0.loss ?? reason }
      work.cancel()
    }
    let renewals = Task { if await renewUntilGone() { lose(Self.removed) } }
    let timer = Task {
      while .now < deadline { try await Task.sleep(until: deadline, tolerance: .zero) }
      lose(expired)
    }
    let result = await withTaskCancellationHandler {
      await work.result
    } onCancel: {
      work.cancel()
    }
    let (loss, endedAt) = (state.withLock { $0.loss }, ContinuousClock.now)
    timer.cancel()
    renewals.cancel()
    await renewals.value
    let wasLive = await Task { await release() }.value

    // A cancelled body may have returned early.
    if let loss { return .lost(error(loss, result, isComplete: false)) }
    // A ticket that was still live proves that nobody else had the lock, however late it is.
    if wasLive == true { return .held(result) }
    if endedAt >= deadline { return .lost(error(expired, result, isComplete: !Task.isCancelled)) }
    if wasLive == false, .now < deadline {
      return .lost(error(Self.removed, result, isComplete: !Task.isCancelled))
    }
    return .held(result)
  }

  /// Returns `true` when the ticket is gone, and `false` when the task is cancelled.
  private func renewUntilGone() async -> Bool {
    var next = state.withLock { $0.renewedAt } + lease / 4
    while (try? await Task.sleep(until: next)) != nil {
      let sentAt = ContinuousClock.now
      do {
        guard case .first = try await queue.renew(ticket, lease: lease) else { return true }
        state.withLock { $0.renewedAt = sentAt }
        next = sentAt + lease / 4
      } catch {
        next = .now + min(lease / 10, LockContender.retryDelay)
      }
    }
    return false
  }

  /// Returns whether the ticket was still live; `nil` if that is unknown.
  private func release() async -> Bool? {
    do {
      return try await queue.leave(ticket)
    } catch {
      queue.client.logger.warning(
        "cannot release a lock; it stays taken until its lease expires",
        metadata: ["lock": "\(queue.label)", "error": "\(error)"])
      return nil
    }
  }

  private func error<Value>(
    _ reason: String, _ result: Result<Value, any Error>, isComplete: Bool
  ) -> StoreClientError {
    let (outcome, fate): (StoreClientError.Outcome, String) =
      switch result {
      case .success where isComplete: (.done, "ran to its end")
      case .success, .failure(is CancellationError): (.unknown, "was cancelled")
      case .failure(let error): (.unknown, "threw \"\(error)\"")
      }
    return StoreClientError(
      .leaseLost, outcome,
      "\(queue.label) with token \(token) was lost, because \(reason). The body \(fate), and "
        + "another holder may have run meanwhile. Check its work, and consider a longer lease")
  }
}

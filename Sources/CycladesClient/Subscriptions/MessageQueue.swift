internal import DequeModule
import Synchronization

/// The unread messages of one subscription, with a marker wherever some may be missing.
///
/// The hub fills it on the reactor's thread, and any task reads it.
final class MessageQueue: Sendable {
  private struct State {
    var entries: Deque<Result<StoreMessage, StoreClientError>> = []
    var byteCount = 0
    /// Whether messages are dropped until the reader has reached the marker at the end.
    var isOverflowing = false
    var isEstablished = false
    /// How the subscription ended, once it has.
    var end: Result<Void, StoreClientError>?
    var waiters: [CheckedContinuation<Void, Never>] = []

    mutating func markGap(_ error: StoreClientError) {
      if case .failure = entries.last { return }
      entries.append(.failure(error))
    }
  }

  /// The subscription's names, for messages.
  let subject: String
  private let bytesMax: Int
  private let state = Mutex(State())

  init(subject: String, bytesMax: Int) {
    self.subject = subject
    self.bytesMax = bytesMax
  }

  var isEnded: Bool { state.withLock { $0.end != nil } }

  /// Adds a message. One that is larger than the limit is kept if nothing else is unread.
  func append(_ message: StoreMessage) {
    update { state in
      if state.isOverflowing || state.end != nil { return }
      if state.byteCount == 0 || state.byteCount + message.footprint <= bytesMax {
        state.byteCount += message.footprint
        return state.entries.append(.success(message))
      }
      state.isOverflowing = true
      state.markGap(
        StoreClientError(
          .messagesLost, .notDone,
          "\(subject): messages were dropped because \(state.byteCount) bytes were unread; "
            + "read faster or raise subscriptionBufferBytes"))
    }
  }

  /// Records that the server has confirmed the subscription, perhaps after an interruption.
  func establish(afterGap: Bool) {
    update { state in
      state.isEstablished = true
      guard afterGap, state.end == nil else { return }
      state.markGap(
        StoreClientError(
          .messagesLost, .unknown,
          "\(subject): messages may have been lost while the client reconnected; "
            + "reload what depends on them, and iterate again"))
    }
  }

  /// Ends the subscription after its unread messages, unless it has ended already.
  func end(_ end: Result<Void, StoreClientError>) { update { $0.end = $0.end ?? end } }

  /// The next message; `nil` at the end, or when the task is cancelled.
  nonisolated(nonsending) func next() async throws(StoreClientError) -> StoreMessage? {
    while !Task.isCancelled {
      let next: Result<StoreMessage?, StoreClientError>? = state.withLock { state in
        guard let entry = state.entries.popFirst() else { return state.end?.map { nil } }
        if case .success(let message) = entry { state.byteCount -= message.footprint }
        if state.entries.isEmpty { state.isOverflowing = false }
        return entry.map { $0 }
      }
      if let next { return try next.get() }
      await wait { !$0.entries.isEmpty }
    }
    return nil
  }

  nonisolated(nonsending) func established() async throws(StoreClientError) {
    while !Task.isCancelled {
      let (isEstablished, end) = state.withLock { ($0.isEstablished, $0.end) }
      if let end {
        try end.get()
        throw StoreClientError(.closed, .notDone, "\(subject): it was unsubscribed")
      }
      if isEstablished { return }
      await wait { $0.isEstablished }
    }
    throw StoreClientError(.cancelled, .unknown, "\(subject): the task was cancelled")
  }

  /// Waits for the next change, unless the condition holds already.
  private nonisolated(nonsending) func wait(unless condition: (State) -> Bool) async {
    await withTaskCancellationHandler {
      await withCheckedContinuation { waiter in
        let isOver = state.withLock { state in
          if condition(state) || state.end != nil || Task.isCancelled { return true }
          state.waiters.append(waiter)
          return false
        }
        if isOver { waiter.resume() }
      }
    } onCancel: {
      update { _ in }
    }
  }

  private func update(_ change: (inout State) -> Void) {
    let waiters = state.withLock { state in
      change(&state)
      return exchange(&state.waiters, with: [])
    }
    for waiter in waiters { waiter.resume() }
  }
}

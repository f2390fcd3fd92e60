import Synchronization

/// Passes the latest `Leadership` from the reactor to any number of streams.
final class LeadershipFeed: Sendable {
  private struct State {
    var current = Leadership()
    var subscribers: [UInt64: AsyncStream<Leadership>.Continuation] = [:]
    var nextID: UInt64 = 0
    var isFinished = false
  }
  private let state = Mutex(State())

  var current: Leadership { state.withLock { $0.current } }
  var hasSubscribers: Bool { state.withLock { !$0.subscribers.isEmpty } }

  /// A stream that begins with the current value, and buffers only the newest.
  func subscribe() -> AsyncStream<Leadership> {
    let (stream, subscriber) = AsyncStream<Leadership>.makeStream(
      bufferingPolicy: .bufferingNewest(1))
    let id = state.withLock { state -> UInt64? in
      if state.isFinished { return nil }
      state.nextID += 1
      state.subscribers[state.nextID] = subscriber
      subscriber.yield(state.current)
      return state.nextID
    }
    guard let id else {
      subscriber.finish()
      return stream
    }
    subscriber.onTermination = { [weak self] _ in
      _ = self?.state.withLock { $0.subscribers.removeValue(forKey: id) }
    }
    return stream
  }

  /// Only one thread may publish. Subscribers are resumed outside the lock, which a cancelled one
  /// takes while its task is locked.
  func publish(_ leadership: Leadership) {
    let subscribers = state.withLock { state -> [AsyncStream<Leadership>.Continuation] in
      if state.current == leadership { return [] }
      state.current = leadership
      return Array(state.subscribers.values)
    }
    for subscriber in subscribers { subscriber.yield(leadership) }
  }

  func finish() {
    publish(Leadership())
    let subscribers = state.withLock { state in
      state.isFinished = true
      defer { state.subscribers = [:] }
      return state.subscribers.values
    }
    for subscriber in subscribers { subscriber.finish() }
  }
}

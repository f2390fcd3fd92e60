import Dispatch
import Synchronization

/// Shares one sample among the requests of a moment, so that no number of requests can keep a
/// reactor busy.
package final class Sampler<Value: Sendable>: Sendable {
  private final class Attempt: Sendable {
    let startedAt = ContinuousClock.now
    let running = DispatchGroup()
    let value = Mutex<Value?>(nil)

    var isDone: Bool { running.wait(timeout: .now()) == .success }
  }

  private let take: @Sendable () async -> Value?
  private let last = Mutex<Attempt?>(nil)
  private let validity = Duration.milliseconds(200)

  /// `take` returns `nil` while the node is starting or stopping.
  package init(_ take: @escaping @Sendable () async -> Value?) { self.take = take }

  /// Blocks until there is a recent sample, for at most three seconds.
  package func value() throws(HTTPResponse) -> Value {
    let attempt = current()
    guard attempt.running.wait(timeout: .now() + 3) == .success else {
      throw HTTPResponse(503, "the node is busy, perhaps with a long command")
    }
    guard let value = attempt.value.withLock({ $0 }) else {
      throw HTTPResponse(503, "the node is starting or stopping")
    }
    return value
  }

  /// How long a sample has been outstanding. It starts one if there is none.
  package var delay: Duration { .now - current().startedAt }

  private func current() -> Attempt {
    last.withLock { last in
      if let last, !last.isDone || .now - last.startedAt < validity { return last }
      let attempt = Attempt()
      attempt.running.enter()
      Task { [take] in
        let value = await take()
        attempt.value.withLock { $0 = value }
        attempt.running.leave()
      }
      last = attempt
      return attempt
    }
  }
}

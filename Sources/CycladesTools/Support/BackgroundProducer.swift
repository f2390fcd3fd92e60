import Dispatch
import Synchronization

/// Produces values on a thread of its own, each after the previous one was taken. If the consumer
/// stops, the thread blocks until the process exits.
final class BackgroundProducer<Value: Sendable>: Sendable {
  private let next = Mutex<Result<Value?, any Error>>(.success(nil))
  private let isMade = DispatchSemaphore(value: 0)
  private let isTaken = DispatchSemaphore(value: 0)

  init(_ make: @escaping @Sendable (_ pass: (Value) -> Void) throws -> Void) {
    startThread { [self] in
      do {
        try make { pass(.success($0)) }
        pass(.success(nil))
      } catch {
        pass(.failure(error))
      }
    }
  }

  private func pass(_ value: Result<Value?, any Error>) {
    next.withLock { $0 = value }
    isMade.signal()
    isTaken.wait()
  }

  /// The next value; `nil` at the end, after which `take` must not be called again.
  func take() throws -> Value? {
    isMade.wait()
    defer { isTaken.signal() }
    return try next.withLock { $0 }.get()
  }
}

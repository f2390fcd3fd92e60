import Dispatch
import Synchronization

/// Values that a thread of its own makes, each when the one before was taken. When no more are taken, the thread waits
/// until the process ends.
final class Production<Value: Sendable>: Sendable {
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

  /// The next value; `nil` at the end, behind which there is nothing to take.
  func take() throws -> Value? {
    isMade.wait()
    defer { isTaken.signal() }
    return try next.withLock { $0 }.get()
  }
}

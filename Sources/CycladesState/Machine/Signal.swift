import Synchronization

/// A value that any thread updates, and on which tasks wait.
final class Signal<Value: Sendable>: Sendable {
  private struct Storage {
    var value: Value
    var waiters: [UInt64: Waiter] = [:]
    var nextID: UInt64 = 0
  }

  private struct Waiter {
    let condition: @Sendable (Value) -> Bool
    let continuation: CheckedContinuation<Value?, Never>
  }

  private let storage: Mutex<Storage>

  init(_ value: Value) { storage = Mutex(Storage(value: value)) }

  var value: Value { storage.withLock { $0.value } }

  /// Changes the value, and resumes the tasks whose conditions it then meets.
  func update(_ body: (inout Value) -> Void) {
    let (value, ready) = storage.withLock { storage in
      body(&storage.value)
      let ready = storage.waiters.filter { [value = storage.value] in $0.value.condition(value) }
      for id in ready.keys { storage.waiters[id] = nil }
      return (storage.value, ready)
    }
    for waiter in ready.values { waiter.continuation.resume(returning: value) }
  }

  /// The first value that meets `condition`, from the current one on; `nil` if the task is
  /// cancelled.
  func first(where condition: @escaping @Sendable (Value) -> Bool) async -> Value? {
    let id = storage.withLock { storage in
      storage.nextID += 1
      return storage.nextID
    }
    return await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let known = storage.withLock { storage -> Value?? in
          // Checked under the lock, because the handler may already have run and found no waiter.
          if Task.isCancelled { return .some(nil) }
          if condition(storage.value) { return storage.value }
          storage.waiters[id] = Waiter(condition: condition, continuation: continuation)
          return .none
        }
        if let known { continuation.resume(returning: known) }
      }
    } onCancel: {
      storage.withLock { $0.waiters.removeValue(forKey: id) }?.continuation.resume(returning: nil)
    }
  }
}

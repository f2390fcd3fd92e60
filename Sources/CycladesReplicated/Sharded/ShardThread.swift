import CycladesReplication
import CycladesState
import CycladesTransport
import Synchronization

/// Runs a `ShardNode` on a thread of its own, and carries calls from tasks to it.
final class ShardThread<State: ReplicatedState>: Sendable {
  typealias Completion<Value> = @Sendable (Result<Value, ReplicationError>) -> Void

  /// What the reactor's thread leaves behind, and the calls that it has to complete.
  private final class Shared: Sendable {
    let failure: Lock<ReplicationError?>
    /// Closures that fail the pending calls. Whoever removes one completes its call. `nil` once the
    /// thread has finished.
    let calls = Mutex<[UInt64: @Sendable (_ reason: String) -> Void]?>([:])

    init(_ failure: Lock<ReplicationError?>) { self.failure = failure }

    var stopped: ReplicationError { .stopped(by: failure.withLock { $0 }) }

    func take(_ id: UInt64) -> (@Sendable (String) -> Void)? {
      calls.withLock { $0?.removeValue(forKey: id) }
    }
  }

  /// Carries commands, reads and typed queries.
  let queue: CallQueue
  private let thread: ReactorThread
  let node: Confined<ShardNode<State>>
  /// Ends when the thread has finished and every caller has been told, with the node's failure.
  private let lifetime: Task<ReplicationError?, Never>
  private let shared: Shared
  private let lastCall = Atomic<UInt64>(0)

  /// Takes over a thread whose node has started.
  ///
  /// - Parameter failure: The error of whichever reactor of the node fails first.
  init(
    _ thread: ReactorThread, _ node: Confined<ShardNode<State>>, _ queue: CallQueue,
    failure: Lock<ReplicationError?>
  ) {
    let shared = Shared(failure)
    (self.thread, self.node, self.queue, self.shared) = (thread, node, queue, shared)
    lifetime = Task.detached {
      await thread.finished()
      let failure = shared.failure.withLock { failure in
        failure = failure ?? thread.failure.map { ReplicationError(.ioFailed, "\($0)") }
        return failure
      }
      queue.close(.stopped(by: failure))
      for interrupt in (shared.calls.withLock { $0.take() } ?? [:]).values {
        interrupt(shared.stopped.message)
      }
      return failure
    }
  }

  /// Runs `body` on the node's thread, and returns the result that it passes to its completion.
  ///
  /// - Parameter interruption: The code of the error if the task is cancelled or the node stops.
  func call<Value: Sendable>(
    interruption: ReplicationError.Code = .notDone,
    _ body: @escaping @Sendable (ShardNode<State>, @escaping Completion<Value>) -> Void
  ) async throws(ReplicationError) -> Value {
    let (shared, id) = (shared, lastCall.wrappingAdd(1, ordering: .relaxed).newValue)
    let outcome = interruption == .unknown ? " (unknown): the change may take effect" : ""
    return try await withTaskCancellationHandler {
      await Resumption<Result<Value, ReplicationError>>.wait { caller in
        let refusal = shared.calls.withLock { calls -> ReplicationError? in
          // Checked under the lock, so that a later cancellation finds the call.
          if Task.isCancelled { return .cancelled }
          if calls == nil { return shared.stopped }
          calls?[id] = { caller.resume(.failure(ReplicationError(interruption, $0 + outcome))) }
          return nil
        }
        if let refusal { return caller.resume(.failure(refusal)) }
        post { node in body(node) { if shared.take(id) != nil { caller.resume($0) } } }
      }
    } onCancel: {
      shared.take(id)?(ReplicationError.cancelled.message)
    }.get()
  }

  /// Runs `body` on the node's thread, unless that has finished.
  func post(_ body: @escaping @Sendable (ShardNode<State>) -> Void) {
    thread.mailbox.post { [node] _ in body(node.value) }
  }

  var executor: ReactorExecutor { thread.executor }

  /// Stops at once, because another reactor of the node has failed.
  func abort() {
    post { node in
      node.host.stop()
      node.host.reactor.stop()
    }
  }

  func beginStop() {
    post { node in node.stop { [reactor = node.host.reactor] in reactor.stop() } }
  }

  /// Waits until the node has stopped, and returns the error if it did so by itself.
  @discardableResult
  func finished() async -> ReplicationError? { await lifetime.value }
}

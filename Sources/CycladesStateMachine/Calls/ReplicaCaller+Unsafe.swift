/// A task that waits for the reply to a call, and is to be resumed exactly once.
///
/// A cancellation handler would cost about as much as the rest of a call. So only a call that takes
/// long gets one; see `SlowCall`.
@safe @usableFromInline package struct ReplicaCaller: Sendable {
  @usableFromInline package enum Wakeup: Sendable {
    case reply(SmallBytes)
    case failure(ReplicationError)
    /// There is no result yet.
    case slow(SlowCall)
  }

  @usableFromInline let continuation: UnsafeContinuation<Wakeup, Never>

  @inlinable init(_ continuation: UnsafeContinuation<Wakeup, Never>) {
    unsafe self.continuation = continuation
  }

  /// Suspends the task until the call that `submit` makes has a result.
  @inlinable @inline(__always) package nonisolated(nonsending) static func wait(
    _ submit: (ReplicaCaller) -> Void
  ) async throws(ReplicationError) -> SmallBytes {
    if Task.isCancelled { throw .cancelled }
    switch await unsafe withUnsafeContinuation({ submit(unsafe ReplicaCaller($0)) }) {
    case .reply(let reply): return reply
    case .failure(let error): throw error
    case .slow(let call): return try await call.wait()
    }
  }

  /// The address of the task, only for prefetching.
  @inlinable package var taskAddress: UInt { unsafe unsafeBitCast(continuation, to: UInt.self) }

  @inlinable package func resume(_ wakeup: consuming Wakeup) {
    unsafe continuation.resume(returning: wakeup)
  }
}

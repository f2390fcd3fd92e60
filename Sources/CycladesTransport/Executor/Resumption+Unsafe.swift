/// A suspended task, which is to be resumed exactly once.
@safe @usableFromInline package struct Resumption<Outcome: Sendable>: Sendable {
  @usableFromInline let continuation: UnsafeContinuation<Outcome, Never>

  @inlinable init(_ continuation: UnsafeContinuation<Outcome, Never>) {
    unsafe self.continuation = continuation
  }

  /// Suspends the current task until its resumption, which `body` gets, is used.
  @inlinable package nonisolated(nonsending) static func wait(
    _ body: (Resumption<Outcome>) -> Void
  ) async -> Outcome {
    await unsafe withUnsafeContinuation { body(unsafe Resumption($0)) }
  }

  @inlinable package func resume(_ outcome: consuming Outcome) {
    unsafe continuation.resume(returning: outcome)
  }
}

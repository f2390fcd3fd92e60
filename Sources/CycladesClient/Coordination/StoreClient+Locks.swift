/// Distributed locks.
extension StoreClient {
  /// Runs `body` while holding a lock, and passes it a fencing token.
  ///
  /// ```swift
  /// try await client.withLock("printer", lease: .seconds(10)) { token in
  ///   try await printer.print(document, token: token)
  /// }
  /// ```
  ///
  /// Callers get the lock in the order in which they asked. It is not reentrant. The lease is
  /// renewed in the background; if that fails, `body` is cancelled before the lease can expire.
  ///
  /// A paused process learns of the loss late. Each holder's token is greater than all earlier ones
  /// for that name, so have the resource refuse tokens below the greatest that it has seen.
  ///
  /// - Parameters:
  ///   - name: Any bytes. Locks do not share names with keys or elections.
  ///   - lease: How long the lock stays taken after its holder dies; at least 100 ms.
  ///   - wait: How long to wait for other holders, or for an unavailable cluster. With `.zero` the
  ///     lock is taken only if it is free; `nil` has no limit.
  ///   - body: The work. It should return soon after its task is cancelled.
  /// - Throws: What `body` throws, or a ``StoreClientError``. Its outcome is that of `body`: *not
  ///   done* if the lock was never acquired (`lockBusy`, `cancelled`, `timedOut`), and *done* or
  ///   *unknown* with `leaseLost`.
  public nonisolated func withLock<Value: Sendable>(
    _ name: some StoreArgument, lease: Duration = .seconds(10), wait: Duration? = nil,
    _ body: @escaping @Sendable (_ token: UInt64) async throws -> Value
  ) async throws -> Value {
    try await LockQueue(.lock, name, on: self).withLock(lease: lease, wait: wait, body)
  }
}

extension LockQueue {
  func withLock<Value: Sendable>(
    lease: Duration, wait: Duration?, _ body: @escaping @Sendable (UInt64) async throws -> Value
  ) async throws -> Value {
    var contender = try LockContender(self, lease: lease)
    switch try await contender.acquire(wait: wait).run(body) {
    case .held(let result): return try result.get()
    case .lost(let error): throw error
    }
  }
}

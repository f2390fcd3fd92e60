internal import CycladesTransport

extension MapReduce {
  /// Runs blocking job code on a dedicated thread and awaits the result.
  ///
  /// Running a job blocks its thread, so it must stay off Swift's small cooperative thread pool.
  ///
  /// ```swift
  /// let summary = try await MapReduce.onThread { cancellation in
  ///   try MapReduce.run(job, jobs: jobs, logger: logger, cancellation: cancellation)
  /// }
  /// ```
  ///
  /// - Parameter body: The code to run. Cancelling the awaiting task cancels its `JobCancellation`.
  /// - Returns: The result of `body`.
  /// - Throws: The error of `body`, or a `MapReduceError` if the thread cannot be started.
  public static func onThread<Value: Sendable>(
    _ body: @escaping @Sendable (JobCancellation) throws -> Value
  ) async throws -> Value {
    let cancellation = JobCancellation()
    return try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { continuation in
        let hasStarted = startThread(name: "mapreduce") {
          continuation.resume(with: Result { try body(cancellation) })
        }
        if !hasStarted { continuation.resume(throwing: MapReduceError.noThread) }
      }
    } onCancel: {
      cancellation.cancel()
    }
  }
}

extension MapReduceError {
  static let noThread = MapReduceError(
    .worker, "cannot start a thread for the job; check the limit on threads (ulimit -u)")
}

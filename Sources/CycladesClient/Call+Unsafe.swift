extension Call {
  /// The suspended caller of a call. It is unchecked because a checked continuation takes an
  /// allocation, and `Call.complete` resumes it only once.
  @safe struct Caller {
    private let continuation: UnsafeContinuation<CallResult, Never>

    nonisolated(nonsending) static func suspend(_ body: (Caller) -> Void) async -> CallResult {
      await unsafe withUnsafeContinuation { body(unsafe Caller(continuation: $0)) }
    }

    func resume(_ result: CallResult) { unsafe continuation.resume(returning: result) }
  }
}

extension Call {
  /// The suspended caller of a call. It is unchecked because a checked continuation takes an
  /// allocation; whoever resumes it gives it up.
  @safe struct Caller: Sendable {
    private enum Delivery {
      case result(CallResult)
      case string(Range<Int>, in: [UInt8])
    }

    private let continuation: UnsafeContinuation<Delivery, Never>

    @inline(__always)
    nonisolated(nonsending) static func suspend(_ body: (Caller) -> Void) async -> CallResult {
      switch await unsafe withUnsafeContinuation({ body(unsafe Caller(continuation: $0)) }) {
      case .result(let result): result
      case .string(let range, let strings): .success(.bytes(Array(strings[range])))
      }
    }

    func resume(_ result: CallResult) { unsafe continuation.resume(returning: .result(result)) }

    func resume(_ reply: CallGroup.Reply, _ strings: [UInt8]) {
      switch reply {
      case .whole(let reply): resume(.success(reply))
      case .string(let range): unsafe continuation.resume(returning: .string(range, in: strings))
      }
    }
  }
}

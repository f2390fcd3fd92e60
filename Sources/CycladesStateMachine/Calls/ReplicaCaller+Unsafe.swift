/// A task that waits for the reply to a call, and is to be resumed exactly once.
///
/// A cancellation handler would cost about as much as the rest of a call. So only a call that takes
/// long gets one; see `SlowCall`.
@safe @usableFromInline package struct ReplicaCaller: Sendable {
  @usableFromInline package enum Wakeup: Sendable {
    case reply(CallReply)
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
  ) async throws(ReplicationError) -> CallReply {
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

/// The bytes of a reply, on their way to a task.
@usableFromInline package enum CallReply: Sendable {
  /// Stored inline, which spares two threads a contended reference count.
  case short((UInt64, UInt64, UInt64), byteCount: UInt8)
  /// A range of a request's replies. The caller copies or decodes it, so that the thread which
  /// allocates the result also frees it.
  case shared([UInt8], Range<Int>)

  @inlinable package static var empty: CallReply { .short((0, 0, 0), byteCount: 0) }

  /// `nil` if the bytes do not fit inline.
  @inlinable package init?(short bytes: RawSpan) {
    var words: (UInt64, UInt64, UInt64) = (0, 0, 0)
    guard bytes.byteCount <= MemoryLayout.size(ofValue: words) else { return nil }
    unsafe withUnsafeMutableBytes(of: &words) { target in
      unsafe bytes.withUnsafeBytes { unsafe target.copyMemory(from: $0) }
    }
    self = .short(words, byteCount: UInt8(truncatingIfNeeded: bytes.byteCount))
  }

  package init(copying bytes: RawSpan) {
    self = CallReply(short: bytes) ?? .shared([UInt8](copying: bytes), 0..<bytes.byteCount)
  }

  @inlinable @inline(__always)
  package func withBytes<Value>(_ body: (RawSpan) throws -> Value) rethrows -> Value {
    switch self {
    case .shared(let bytes, let range): return try body(bytes.rawSpan.extracting(range))
    case .short(let words, let byteCount):
      return try unsafe withUnsafeBytes(of: words) {
        let all = unsafe RawSpan(_unsafeBytes: $0)
        return try body(all.extracting(first: Int(byteCount)))
      }
    }
  }
}

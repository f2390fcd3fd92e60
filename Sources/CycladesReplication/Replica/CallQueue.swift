import CycladesTransport

/// Carries commands and queries from any task to a host's reactor.
///
/// A call appends itself to a list and suspends. One mailbox post serves all the calls that arrive
/// before the reactor takes the list, and a call allocates nothing but its reply.
///
/// A cancellation handler would cost about as much as the rest of a call. So only a call that takes
/// long gets one; see `SlowCall`.
package final class CallQueue: Sendable {
  private struct Inbox {
    var list = CallList()
    /// The error for further calls, once the reactor has ended.
    var refusal: ReplicationError?
  }

  private let inbox = Lock(Inbox())
  private let mailbox: Mailbox
  private let pending: Confined<PendingCalls>

  /// Call it on the reactor's thread.
  package init(_ pending: PendingCalls) {
    mailbox = pending.host.reactor.mailbox
    self.pending = Confined(pending)
  }

  /// Submits a command, or with a `source` a query, and returns the machine's reply.
  @inline(__always)
  package nonisolated(nonsending) func submit(
    _ bytes: [UInt8], group: UInt32 = 0, source: ReadSource? = nil
  ) async throws(ReplicationError) -> [UInt8] {
    if Task.isCancelled { throw .cancelled }
    let result = await Caller.wait { caller in
      enqueue(Call(group: group, source: source, byteCount: bytes.count, caller: caller), bytes)
    }
    switch result {
    case .reply(let replies, let range): return [UInt8](copying: replies.rawSpan.extracting(range))
    case .short(let reply): return reply.bytes
    case .failure(let error): throw error
    case .slow(let call): return try await call.wait()
    }
  }

  private func enqueue(_ call: Call, _ bytes: [UInt8]) {
    var refusal: ReplicationError?
    let isFirst = inbox.withLock { inbox in
      refusal = inbox.refusal
      if refusal == nil { inbox.list.append(call, bytes) }
      return inbox.list.calls.count == 1
    }
    if let refusal { return call.caller.resume(.failure(refusal)) }
    // If the reactor has ended, `close` completes the call.
    if isFirst { mailbox.post { _ in self.drain() } }
  }

  private func drain() {
    pending.value.submit { empty in inbox.withLock { swap(&$0.list, &empty) } }
  }

  /// Completes every call that is left, and refuses further ones. The owner must call it once the
  /// reactor's thread has finished.
  package func close(_ refusal: ReplicationError) {
    let calls = inbox.withLock { inbox in
      defer { inbox = Inbox(refusal: refusal) }
      return inbox.list.calls
    }
    for call in calls { call.caller.resume(.failure(refusal)) }
    pending.value.abandon()
  }
}

/// A reference that other threads may hold. Unchecked: its value is used only on the reactor's
/// thread, or after that has finished.
package struct Confined<Value: AnyObject>: @unchecked Sendable {
  package let value: Value

  package init(_ value: Value) { self.value = value }
}

import CycladesTransport

/// Carries commands and queries from any task to a host's reactor.
///
/// A task on the reactor writes straight into the host's request. Any other appends its call to a
/// list, and one mailbox post serves all the calls that arrive before the reactor takes that list.
@usableFromInline package final class CallQueue: CallSink {
  private struct Inbox {
    var list = CallList()
    /// The error for further calls, once the reactor has ended.
    var refusal: ReplicationError?
  }

  private let inbox = Lock(Inbox())
  private let mailbox: Mailbox
  private let executor: ReactorExecutor
  private let pending: Confined<PendingCalls>

  /// Call it on the reactor's thread.
  package init(_ pending: PendingCalls) {
    mailbox = pending.host.reactor.mailbox
    executor = pending.host.reactor.executor
    self.pending = Confined(pending)
    pending.host.reactor.addTurnObserver(pending)
  }

  /// Submits a command or query, and returns the machine's reply.
  @inline(__always) package nonisolated(nonsending) func perform(
    _ kind: ReplicaCall.Kind, _ bytes: [UInt8], group: UInt32 = 0
  ) async throws(ReplicationError) -> [UInt8] {
    try await ReplicaCaller.wait {
      submit(ReplicaCall(kind, group: group, for: $0), bytes)
    }.withBytes { [UInt8](copying: $0) }
  }

  @usableFromInline func submit(_ call: ReplicaCall, _ bytes: [UInt8]) {
    submit(call, bytes.rawSpan) { bytes }
  }

  @usableFromInline package func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
    submit(call, bytes) { [UInt8](copying: bytes) }
  }

  @inline(__always)
  private func submit(_ call: ReplicaCall, _ bytes: RawSpan, array: () -> [UInt8]) {
    let isLocal = executor.isCurrent
    if isLocal, pending.value.submit(local: call, bytes) { return }
    let copy = bytes.byteCount > CallList.smallBytesMax ? array() : nil
    if isLocal { pending.value.postpone(call, bytes, copy) } else { enqueue(call, bytes, copy) }
  }

  private func enqueue(_ call: ReplicaCall, _ bytes: RawSpan, _ copy: [UInt8]?) {
    var refusal: ReplicationError?
    let isFirst = inbox.withLock { inbox in
      refusal = inbox.refusal
      if refusal == nil { inbox.list.append(call, bytes, copy) }
      return inbox.list.count == 1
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
    let list = inbox.withLock { exchange(&$0, with: Inbox(refusal: refusal)).list }
    list.forEach { call, _ in call.caller.resume(.failure(refusal)) }
    pending.value.abandon(refusal)
  }
}

/// A reference that other threads may hold. Unchecked: its value is used only on the reactor's
/// thread, or after that has finished.
package struct Confined<Value: AnyObject>: @unchecked Sendable {
  package let value: Value

  package init(_ value: Value) { self.value = value }
}

import CycladesTransport
import Synchronization

/// Carries commands and queries from any task to a host's reactor.
///
/// A call appends itself to a list and suspends. One mailbox post serves all the calls that arrive
/// before the reactor takes the list, and a call allocates nothing but its reply.
package final class CallQueue: Sendable {
  private struct Inbox {
    var calls: [Call] = []
    /// The tickets of calls whose tasks were cancelled.
    var cancelled: [UInt64] = []
    var isPosted = false
    /// The error for further calls, once the reactor has ended.
    var refusal: ReplicationError?
  }

  private let inbox = Lock(Inbox())
  private let lastTicket = Atomic<UInt64>(0)
  private let mailbox: Mailbox
  private let pending: Confined<PendingCalls>

  /// Call it on the reactor's thread.
  package init(_ pending: PendingCalls) {
    mailbox = pending.host.reactor.mailbox
    self.pending = Confined(pending)
  }

  /// Submits a command, or with a `source` a query, and returns the machine's reply.
  package nonisolated(nonsending) func submit(
    _ bytes: [UInt8], group: UInt32 = 0, source: ReadSource? = nil
  ) async throws(ReplicationError) -> [UInt8] {
    let ticket = lastTicket.wrappingAdd(1, ordering: .relaxed).newValue
    return try await withTaskCancellationHandler {
      await Caller.wait { caller in
        enqueue(Call(ticket: ticket, group: group, source: source, bytes: bytes, caller: caller))
      }
    } onCancel: {
      _ = deliver { inbox in
        inbox.cancelled.append(ticket)
        return nil
      }
    }.get()
  }

  private func enqueue(_ call: Call) {
    let refusal = deliver { inbox in
      // Checked under the lock, so that a later cancellation finds the call.
      if Task.isCancelled { return .cancelled }
      inbox.calls.append(call)
      return nil
    }
    if let refusal { call.caller.resume(.failure(refusal)) }
  }

  /// Changes the inbox and has the reactor take it, unless `change` or the inbox refuses.
  private func deliver(_ change: (inout Inbox) -> ReplicationError?) -> ReplicationError? {
    var mustPost = false
    let refusal = inbox.withLock { inbox -> ReplicationError? in
      if let refusal = inbox.refusal ?? change(&inbox) { return refusal }
      mustPost = !inbox.isPosted
      inbox.isPosted = true
      return nil
    }
    // If the reactor has ended, `close` completes the call.
    if mustPost { mailbox.post { _ in self.drain() } }
    return refusal
  }

  private func drain() {
    let pending = pending.value
    var (calls, cancelled) = (pending.takeSpareList(), [UInt64]())
    inbox.withLock { inbox in
      swap(&inbox.calls, &calls)
      swap(&inbox.cancelled, &cancelled)
      inbox.isPosted = false
    }
    pending.submit(&calls)
    if !cancelled.isEmpty { pending.cancel(Set(cancelled)) }
  }

  /// Completes every call that is left, and refuses further ones. The owner must call it once the
  /// reactor's thread has finished.
  package func close(_ refusal: ReplicationError) {
    let calls = inbox.withLock { inbox in
      inbox.refusal = refusal
      defer { inbox.calls = [] }
      return inbox.calls
    }
    for call in calls { call.caller.resume(.failure(refusal)) }
    pending.value.abandon()
  }
}

/// A task that waits for the reply to a command or query.
typealias Caller = Resumption<Result<[UInt8], ReplicationError>>

/// A command or query on its way to the reactor.
struct Call: Sendable {
  var ticket: UInt64
  var group: UInt32
  /// `nil` for a command.
  var source: ReadSource?
  var bytes: [UInt8]
  var caller: Caller
}

/// A reference that other threads may hold. Unchecked: its value is used only on the reactor's
/// thread, or after that has finished.
package struct Confined<Value: AnyObject>: @unchecked Sendable {
  package let value: Value

  package init(_ value: Value) { self.value = value }
}

import CycladesPaxos
import CycladesTransport

/// The calls that a `CallQueue` has submitted to a host, on the reactor's thread.
///
/// A call's context has its index here as `a`, and 0 as `b`. The host's delegate must pass on the
/// outcomes with such contexts; others are ignored.
package final class PendingCalls {
  private struct Waiter {
    var ticket: UInt64
    var isWrite: Bool
    var caller: Caller
  }

  private struct Table {
    /// `nil` at a free index, and at that of a cancelled call until its outcome arrives.
    var waiters: [Waiter?] = []
    var free: [Int] = []

    mutating func insert(_ waiter: Waiter) -> RequestContext {
      if let index = free.popLast() {
        waiters[index] = waiter
        return RequestContext(a: UInt64(index), b: 0)
      }
      waiters.append(waiter)
      return RequestContext(a: UInt64(waiters.count - 1), b: 0)
    }

    mutating func remove(_ context: RequestContext) -> Caller? {
      free.append(Int(context.a))
      return waiters[Int(context.a)].take()?.caller
    }
  }

  let host: ReplicaHost
  private let table = Guarded(Table())
  private var spareList: [Call] = []

  /// From this many replies on, a task resumes the callers instead of the reactor.
  private static let handOffCountMin = 16

  package init(_ host: ReplicaHost) { self.host = host }

  /// An empty list with the capacity of an earlier one.
  func takeSpareList() -> [Call] {
    defer { spareList = [] }
    return spareList
  }

  func submit(_ calls: inout [Call]) {
    if host.isStopping {
      // The host would not complete them.
      for call in calls { call.caller.resume(.failure(.stopped(by: host.failure))) }
      return
    }
    for call in calls { submit(call) }
    calls.removeAll(keepingCapacity: true)
    spareList = calls
  }

  private func submit(_ call: Call) {
    if call.source == .hereStale { return call.caller.resume(readStale(call)) }
    let context = table.value.insert(
      Waiter(ticket: call.ticket, isWrite: call.source == nil, caller: call.caller))
    let bytes = call.bytes
    switch call.source {
    case nil: host.write(call.group, context, bytes.rawSpan)
    case .leader: host.read(call.group, context, bytes.rawSpan)
    default: host.readHere(call.group, context, bytes.rawSpan)
    }
  }

  private func readStale(_ call: Call) -> Result<[UInt8], ReplicationError> {
    guard let replica = host.member(Int(call.group)) else {
      return .failure(ReplicationError(.notDone, "this replica is not a member of the group"))
    }
    guard !replica.core.isOutvoted else {
      return .failure(ReplicationError(.notDone, "this replica has diverged and is being rebuilt"))
    }
    let query = call.bytes
    return .success(replica.readStale(query.rawSpan))
  }

  /// Completes the calls with these tickets, which the host goes on executing.
  func cancel(_ tickets: Set<UInt64>) {
    release("the task was cancelled") { tickets.contains($0) }
  }

  /// Completes all calls, because the reactor has ended without doing so.
  func abandon() { release("the replica has stopped") { _ in true } }

  private func release(_ reason: String, where matches: (UInt64) -> Bool) {
    for index in table.value.waiters.indices {
      guard let waiter = table.value.waiters[index], matches(waiter.ticket) else { continue }
      table.value.waiters[index] = nil
      let error =
        waiter.isWrite
        ? ReplicationError(.unknown, "\(reason): the command may or may not be executed")
        : ReplicationError(.notDone, reason)
      waiter.caller.resume(.failure(error))
    }
  }

  package func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    guard context.b == 0, let caller = table.value.remove(context) else { return }
    switch outcome {
    case .done: caller.resume(.success([UInt8](copying: reply)))
    case .notDone(let refusal):
      let reason = refusal == .noLeader ? host.noLeaderExplanation : refusal.explanation
      caller.resume(.failure(ReplicationError(.notDone, "not executed: \(reason)")))
    case .unknown:
      let message =
        "no reply before the timeout or shutdown: the command may or may not be executed"
      caller.resume(.failure(ReplicationError(.unknown, message)))
    }
  }

  /// Completes the calls of one request; see `BatchDelegate`.
  package func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    let callers = contexts.map { $0.b == 0 ? table.value.remove($0) : nil }
    if callers.count < Self.handOffCountMin { return Self.resume(callers, replies) }
    // The reactor wakes one thread of the pool, not one for every few callers.
    let bytes = [UInt8](copying: replies)
    Task.detached { PendingCalls.resume(callers, bytes.rawSpan) }
  }

  private static func resume(_ callers: [Caller?], _ replies: RawSpan) {
    var next = 0
    _ = SizedItems.forEach(replies) { reply in
      callers[next]?.resume(.success([UInt8](copying: reply)))
      next += 1
    }
  }
}

import CycladesPaxos
import CycladesTransport

/// The calls that a `CallQueue` has submitted to a host, on the reactor's thread.
///
/// A call's context has its index here as `a`, and 0 as `b`. The host's delegate must pass on the
/// outcomes with such contexts; others are ignored.
package final class PendingCalls {
  private struct Waiter {
    var caller: Caller
    /// `nil` for a command.
    var source: ReadSource?
    /// Whether a sweep has seen it.
    var isOld = false

    var isWrite: Bool { source == nil }
  }

  private struct Table {
    /// `nil` at a free index, and at that of a slow call.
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
      guard context.b == 0 else { return nil }
      free.append(Int(context.a))
      return waiters[Int(context.a)].take()?.caller
    }
  }

  let host: ReplicaHost
  private let table = Guarded(Table())
  private var slowCalls: [RequestContext: SlowCall] = [:]
  private var list = CallList()
  private var isSweepScheduled = false
  private var localReadError: ReplicationError?

  /// A call becomes slow, and notices a cancellation, after one to two of these intervals.
  private static let sweepInterval = Duration.milliseconds(50)

  package init(_ host: ReplicaHost) { self.host = host }

  /// Submits the calls for which `take` exchanges an empty list.
  func submit(_ take: (inout CallList) -> Void) {
    take(&list)
    defer { list.removeAll() }
    if host.isStopping {
      // The host would not complete them.
      for call in list.calls { call.caller.resume(.failure(.stopped(by: host.failure))) }
      return
    }
    list.forEach { call, bytes in
      if call.source == .here || call.source == .hereStale, let localReadError {
        return call.caller.resume(.failure(localReadError))
      }
      if call.source == .hereStale { return call.caller.resume(readStale(call.group, bytes)) }
      let context = table.value.insert(Waiter(caller: call.caller, source: call.source))
      switch call.source {
      case nil: host.write(call.group, context, bytes)
      case .leader: host.read(call.group, context, bytes)
      default: host.readHere(call.group, context, bytes)
      }
    }
    scheduleSweep()
  }

  /// Fails the reads that this node's replica would answer, until the reason is `nil` again. Call it
  /// periodically: a pending read fails once it is slow.
  func refuseLocalReads(because reason: String?) {
    localReadError = reason.map { ReplicationError(.notDone, $0) }
    guard let localReadError else { return }
    for (context, call) in slowCalls where call.source == .here {
      slowCalls[context] = nil
      call.complete(.failure(localReadError))
    }
  }

  private func readStale(_ group: UInt32, _ query: RawSpan) -> CallResult {
    guard let replica = host.member(Int(group)) else {
      return .failure(ReplicationError(.notDone, "this replica is not a member of the group"))
    }
    guard !replica.core.isOutvoted else {
      return .failure(ReplicationError(.notDone, "this replica has diverged and is being rebuilt"))
    }
    let reply = replica.readStale(query)
    return .reply(reply, reply.indices)
  }

  private func scheduleSweep() {
    if isSweepScheduled || host.isStopping { return }
    isSweepScheduled = true
    host.reactor.schedule(after: Self.sweepInterval) { self.sweep() }
  }

  /// Turns the calls that the last sweep has seen too into slow calls.
  private func sweep() {
    isSweepScheduled = false
    if table.value.free.count == table.value.waiters.count {
      // Otherwise every later sweep would pay for the largest burst of calls.
      table.value.free.removeAll(keepingCapacity: true)
      table.value.waiters.removeAll(keepingCapacity: true)
    }
    for index in table.value.waiters.indices {
      guard let waiter = table.value.waiters[index] else { continue }
      if waiter.isOld {
        let call = SlowCall(source: waiter.source)
        table.value.waiters[index] = nil
        slowCalls[RequestContext(a: UInt64(index), b: 0)] = call
        waiter.caller.resume(.slow(call))
      } else {
        table.value.waiters[index]?.isOld = true
        scheduleSweep()
      }
    }
  }

  /// Completes all calls, because the reactor has ended without doing so.
  func abandon() {
    let reason = "the replica has stopped"
    for case let waiter? in table.value.waiters {
      waiter.caller.resume(.failure(.abandoned(isWrite: waiter.isWrite, because: reason)))
    }
    for call in slowCalls.values {
      call.complete(.failure(.abandoned(isWrite: call.isWrite, because: reason)))
    }
    table.value = Table()
    slowCalls = [:]
  }

  package func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    let result: Result<[UInt8], ReplicationError>
    switch outcome {
    case .done: result = .success([UInt8](copying: reply))
    case .notDone(let refusal):
      let reason = refusal == .noLeader ? host.noLeaderExplanation : refusal.explanation
      result = .failure(ReplicationError(.notDone, "not executed: \(reason)"))
    case .unknown:
      result = .failure(
        .abandoned(isWrite: true, because: "no reply before the timeout or shutdown"))
    }
    slowCalls.removeValue(forKey: context)?.complete(result)
    guard let caller = table.value.remove(context) else { return }
    switch result {
    case .success(let reply): caller.resume(.reply(reply, reply.indices))
    case .failure(let error): caller.resume(.failure(error))
    }
  }

  /// Completes the calls of one request; see `BatchDelegate`.
  package func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    // Handing the batch to a task, which then resumes the callers, measured slower.
    let bytes = [UInt8](copying: replies)
    var (next, end) = (0, 0)
    _ = SizedItems.forEach(replies) { reply in
      let (context, start) = (contexts[next], end + MemoryLayout<UInt32>.size)
      (next, end) = (next + 1, start + reply.byteCount)
      if let caller = table.value.remove(context) {
        caller.resume(ShortReply(reply).map { .short($0) } ?? .reply(bytes, start..<end))
      } else {
        slowCalls.removeValue(forKey: context)?.complete(.success([UInt8](copying: reply)))
      }
    }
  }
}

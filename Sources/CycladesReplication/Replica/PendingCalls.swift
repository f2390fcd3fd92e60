import CycladesPaxos
import CycladesTransport

/// Submits the calls of a `CallQueue` to a host and completes them, on the reactor's thread.
///
/// The host's delegate must pass on the outcomes whose context has 0 as `b`; others are ignored.
package final class PendingCalls: TurnObserver {
  let host: ReplicaHost
  /// Replaces the host for linearizable reads with a closure, and must `complete(read:_:)` them.
  package var reader: ((_ group: UInt32, RequestContext) -> Void)?
  private let table = Guarded(CallTable())
  private let postponed = Guarded(CallList())
  private var list = CallList()
  private var isSweepScheduled = false
  private var localReadError: ReplicationError?

  /// A call becomes slow, and notices a cancellation, after one to two of these intervals.
  private static let sweepInterval = Duration.milliseconds(50)

  package init(_ host: ReplicaHost) { self.host = host }

  // MARK: Submitting

  /// Submits the call of a task on the reactor; false if it must be postponed. A call that completed
  /// without suspending would let a loop of them hold up the reactor for good.
  func submit(local call: ReplicaCall, _ bytes: RawSpan) -> Bool {
    if host.isStopping || call.kind == .staleRead { return false }
    if call.kind == .localRead, localReadError != nil { return false }
    submit(call, bytes)
    scheduleSweep()
    return true
  }

  /// Keeps a call until the end of the event loop iteration, or of a reactor that is stopping.
  func postpone(_ call: ReplicaCall, _ bytes: RawSpan, _ copy: [UInt8]?) {
    postponed.value.append(call, bytes, copy)
  }

  package func turnEnding() {
    if postponed.value.count > 0, !host.isStopping { submit { swap(&$0, &postponed.value) } }
  }

  /// Submits the calls for which `take` exchanges an empty list.
  func submit(_ take: (inout CallList) -> Void) {
    take(&list)
    defer { list.removeAll() }
    if host.isStopping {
      // The host would not complete them.
      return list.forEach { call, _ in call.caller.resume(.failure(.stopped(by: host.failure))) }
    }
    list.forEach { submit($0, $1) }
    scheduleSweep()
  }

  private func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
    let context = table.value.insert(call)
    switch call.kind {
    case .command:
      if case .batch(let batch) = call.attachment { return submit(batch.commands, context) }
      host.write(call.group, context, bytes)
    case .leaderRead: host.read(call.group, context, bytes)
    case .localRead, .staleRead:
      if let localReadError { return table.value.complete(context, .failure(localReadError)) }
      if call.kind == .staleRead { return readStale(call, context, bytes) }
      if let reader {
        reader(call.group, context)
      } else {
        host.readHere(call.group, context, bytes)
      }
    }
  }

  private func submit(_ batch: ProposalBatch, _ context: RequestContext) {
    let (host, share) = (host, host.configuration.share)
    var count = 0
    batch.forEach { position, group, command in
      guard share.count == 1 || share.has(group) else { return }
      host.write(group, context.forCommand(at: position), command)
      count += 1
    }
    table.value.expect(count, for: context)
  }

  /// Fails the reads that this node's replica would answer, until the reason is `nil` again. Call it
  /// periodically: a pending read fails once it is slow.
  func refuseLocalReads(because reason: String?) {
    localReadError = reason.map { ReplicationError(.notDone, $0) }
    if let localReadError { table.value.failSlowLocalReads(localReadError) }
  }

  private func readStale(_ call: ReplicaCall, _ context: RequestContext, _ query: RawSpan) {
    func refuse(_ reason: String) {
      table.value.complete(context, .failure(ReplicationError(.notDone, reason)))
    }
    guard let replica = host.member(Int(call.group)) else {
      return refuse("this replica is not a member of the group")
    }
    if replica.isOutvoted { return refuse("this replica has diverged and is being rebuilt") }
    if let view = replica.app?.view { return complete(read: context, .success(view)) }
    let reply = replica.readStale(query)
    table.value.complete(context, .success(.shared(reply, reply.indices)))
  }

  private func scheduleSweep() {
    if isSweepScheduled || host.isStopping { return }
    isSweepScheduled = true
    host.reactor.schedule(after: Self.sweepInterval) { [self] in
      isSweepScheduled = false
      if table.value.sweep() { scheduleSweep() }
    }
  }

  // MARK: Completing

  /// Completes all calls, because the reactor has ended without doing so.
  func abandon(_ refusal: ReplicationError) {
    table.value.abandon(because: "the replica has stopped")
    exchange(&postponed.value, with: CallList()).forEach { call, _ in
      call.caller.resume(.failure(refusal))
    }
    reader = nil
  }

  /// Runs the closure of a read on a view of a state, and resumes its task.
  package func complete(read context: RequestContext, _ view: Result<AnyObject, ReplicationError>) {
    if case .read(let read) = table.value[context].attachment, case .success(let view) = view {
      read.run(on: view)
    }
    table.value.complete(context, view.map { _ in .empty })
  }

  package func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    guard context.b == 0 else { return }
    let result: Result<SmallBytes, ReplicationError>
    switch outcome {
    case .done: result = .success(SmallBytes(copying: reply))
    case .notDone(let refusal):
      let reason = refusal == .noLeader ? host.noLeaderExplanation : refusal.explanation
      result = .failure(ReplicationError(.notDone, "not executed: \(reason)"))
    case .unknown:
      result = .failure(
        .abandoned(isWrite: true, because: "no reply before the timeout or shutdown"))
    }
    table.value.complete(context, result)
  }

  /// Completes the calls of one request; see `BatchDelegate`.
  package func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    if let view = view(forReads: contexts) {
      for (index, context) in contexts.enumerated() {
        if index + 3 < contexts.count {
          prefetch(taskAt: table.value[contexts[index + 3]].caller.taskAddress)
        }
        complete(read: context, .success(view))
      }
    } else {
      // Handing the batch to a task, which then resumes the callers, measured slower.
      Self.complete(contexts, replies, in: &table.value)
    }
  }

  /// A view of the machine that has just answered a request, if that has reads with closures.
  private func view(forReads contexts: [RequestContext]) -> AnyObject? {
    guard let first = contexts.first, first.b == 0, case .read = table.value[first].attachment
    else { return nil }
    return host.member(Int(table.value[first].group))?.app?.view
  }

  private static func complete(
    _ contexts: [RequestContext], _ replies: RawSpan, in table: inout CallTable
  ) {
    var (next, end, copy) = (0, 0, [UInt8]())
    // Where the current run of one batch's commands begins.
    var run: (first: Int, offset: Int)?
    _ = SizedItems.forEach(replies) { reply in
      let (context, start) = (contexts[next], end + MemoryLayout<UInt32>.size)
      (next, end) = (next + 1, start + reply.byteCount)
      guard context.b == 0 else { return }
      if context.isOfBatch {
        run = run ?? (next - 1, start - MemoryLayout<UInt32>.size)
        guard next == contexts.count || contexts[next] != context.next,
          let (first, offset) = run.take()
        else { return }
        return table.complete(next - first, from: contexts[first], replies.extracting(offset..<end))
      }
      if next + 2 < contexts.count, contexts[next + 2].b == 0 {
        prefetch(taskAt: table[contexts[next + 2]].caller.taskAddress)
      }
      if let short = SmallBytes(short: start..<end, of: replies) {
        return table.complete(context, .success(short))
      }
      if copy.isEmpty { copy = [UInt8](copying: replies) }
      table.complete(context, .success(.shared(copy, start..<end)))
    }
  }
}

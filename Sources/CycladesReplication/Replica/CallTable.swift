/// The calls that wait for a host. A context's `a` has the index of its call in the low half, and the
/// position of a batch's command, from 1, in the high half.
struct CallTable {
  private struct Waiter {
    let call: ReplicaCall
    var slow: SlowCall?
    /// The commands of a batch that have no outcome yet.
    var missing: Int32 = 0
    /// Whether a sweep has seen it.
    var isOld = false

    @inline(__always) consuming func resume(
      _ result: consuming Result<SmallBytes, ReplicationError>
    ) {
      if let slow { return slow.complete(result) }
      switch result {
      case .success(let reply): call.caller.resume(.reply(reply))
      case .failure(let error): call.caller.resume(.failure(error))
      }
    }
  }

  /// `nil` at a free index.
  private var waiters: [Waiter?] = []
  private var free: [Int] = []

  mutating func insert(_ call: ReplicaCall) -> RequestContext {
    if let index = free.popLast() {
      waiters[index] = Waiter(call: call)
      return RequestContext(a: UInt64(index), b: 0)
    }
    waiters.append(Waiter(call: call))
    return RequestContext(a: UInt64(waiters.count - 1), b: 0)
  }

  /// Has a batch wait for this many outcomes.
  mutating func expect(_ count: Int, for batch: RequestContext) {
    waiters[batch.index]?.missing = Int32(count)
    if count == 0 { remove(batch.index).resume(.success(.empty)) }
  }

  /// The call of a context that is not complete.
  subscript(context: RequestContext) -> ReplicaCall { waiters[context.index]!.call }

  @inline(__always) mutating func complete(
    _ context: RequestContext, _ result: consuming Result<SmallBytes, ReplicationError>
  ) {
    guard context.isOfBatch else { return remove(context.index).resume(result) }
    batch(of: context).outcomes.complete(context.position, result)
    count(1, for: context)
  }

  /// Completes consecutive commands of a batch with their sized replies.
  mutating func complete(_ commandCount: Int, from first: RequestContext, _ replies: RawSpan) {
    batch(of: first).outcomes.complete(from: first.position, replies)
    count(commandCount, for: first)
  }

  private func batch(of context: RequestContext) -> PendingBatch {
    guard case .batch(let batch) = self[context].attachment else {
      preconditionFailure("not a batch")
    }
    return batch
  }

  private mutating func count(_ outcomes: Int, for batch: RequestContext) {
    expect(Int(waiters[batch.index]!.missing) - outcomes, for: batch)
  }

  @inline(__always) private mutating func remove(_ index: Int) -> Waiter {
    free.append(index)
    return waiters[index].take()!
  }

  /// Turns the calls that the last sweep has seen too into slow calls; true if others remain.
  mutating func sweep() -> Bool {
    if free.count == waiters.count {
      // Otherwise every later sweep would pay for the largest burst of calls.
      free.removeAll(keepingCapacity: true)
      waiters.removeAll(keepingCapacity: true)
    }
    var hasYoung = false
    for index in waiters.indices {
      guard let waiter = waiters[index], waiter.slow == nil else { continue }
      if waiter.isOld {
        let slow = SlowCall(isWrite: waiter.call.kind == .command)
        waiters[index]?.slow = slow
        waiter.call.caller.resume(.slow(slow))
      } else {
        waiters[index]?.isOld = true
        hasYoung = true
      }
    }
    return hasYoung
  }

  /// Ends the waits of the slow local reads. The host still completes their contexts.
  func failSlowLocalReads(_ error: ReplicationError) {
    for case let waiter? in waiters where waiter.call.kind == .localRead {
      waiter.slow?.complete(.failure(error))
    }
  }

  mutating func abandon(because reason: String) {
    for case let waiter? in exchange(&self, with: CallTable()).waiters {
      waiter.resume(.failure(.abandoned(isWrite: waiter.call.kind == .command, because: reason)))
    }
  }
}

extension RequestContext {
  fileprivate var index: Int { Int(UInt32(truncatingIfNeeded: a)) }

  fileprivate var position: Int { Int(a >> 32) - 1 }
  var isOfBatch: Bool { a >> 32 != 0 }

  /// The context of one command of this batch.
  func forCommand(at position: Int) -> RequestContext {
    RequestContext(a: a | UInt64(position + 1) << 32, b: 0)
  }

  /// The context of the following command of the same batch.
  var next: RequestContext { RequestContext(a: a + 1 << 32, b: b) }
}

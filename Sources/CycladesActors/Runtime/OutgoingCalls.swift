import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Sends calls to the leaders of their shards, again and again until each has a result.
///
/// A call that is sent twice must commit its result. So a leader that takes long is only asked
/// whether it has the call.
final class OutgoingCalls {
  enum Waiter {
    case task(ReplicaCaller)
    /// A task whose call takes long, so that it can be cancelled.
    case slow(SlowCall)
    /// The runtime itself, which gets `nil` for a failure.
    case closure((SmallBytes?) -> Void)

    fileprivate func complete(_ result: SmallBytes) {
      switch self {
      case .task(let caller):
        prefetch(taskAt: caller.taskAddress)
        caller.resume(.reply(result))
      case .slow(let slow): slow.complete(.success(result))
      case .closure(let done): done(result)
      }
    }
  }

  private struct Call {
    var shard: UInt32 = 0
    var slot: UInt32 = 0
    /// 0 while it is free.
    var sequence: UInt64 = 0
    var waiter: Waiter?
    /// From `Request.append`.
    var request = Reply()
    var startedAt = Instant(nanoseconds: 0)
    var madeAt: UInt64 = 0
    /// The attempts that may take effect.
    var attempts = 0
    var redirects = 0
    /// Its last attempt or inquiry.
    var sent: (to: NodeID, at: Instant)?
    var isInquiring = false
    /// The node whose `SendWindow` counts this call as in flight.
    var occupies: NodeID?
    /// The node whose `SendWindow` is full, and keeps this call waiting.
    var queuesFor: NodeID?
    let index: Int
  }

  /// A shard's view of the calls; see `CallID.slot`.
  private struct Slots {
    var calls: [Int32] = []
    var free: [UInt32] = []

    mutating func take(for call: Int) -> UInt32 {
      let slot = free.popLast() ?? UInt32(calls.count)
      if slot == calls.count { calls.append(0) }
      calls[Int(slot)] = Int32(call)
      return slot
    }
  }

  private let runtime: ActorRuntime
  private let session: UInt64
  private var sequence: UInt64 = 0
  private let calls = Guarded([Call]())
  private var free: [Int] = []
  /// By shard.
  private var slots: [Slots]
  private var window: SendWindow
  /// For shards without a replica on this node: where the leader was last said to be.
  private var hints: [UInt32: NodeID] = [:]

  private static let slowAfter = Duration.milliseconds(50)
  /// What is kept of the table after a burst.
  private static let keptMax = 4096
  /// After this long a call or its answer may be lost.
  private static let resendInterval = Duration.seconds(1)
  /// For the runtime's own calls, which must succeed however short `callTimeout` is.
  private static let ownTimeout = Duration.seconds(10)

  init(_ runtime: ActorRuntime) {
    self.runtime = runtime
    session = runtime.reactor.random() & ~Self.reactorMask | UInt64(runtime.index)
    window = SendWindow(bytesMax: runtime.access.sendWindow)
    slots = Array(repeating: Slots(), count: runtime.options.shards)
  }

  /// A node has at most 64 reactors.
  private static let reactorMask: UInt64 = 63

  /// The reactor that has made a call of this node. Its shard may have gone to another since.
  static func reactor(of call: CallID) -> Int { Int(call.session & reactorMask) }

  var count: Int { calls.value.count - free.count }

  static let stopped = CallResult.failure(.interrupted, "the node has stopped")

  /// Gives `waiter` an encoded `CallResult`.
  ///
  /// - Parameter request: Fills an empty buffer as `Request.append` does.
  func submit(to shard: UInt32, _ waiter: Waiter, request: (inout Reply) -> Void) {
    let index = free.popLast() ?? calls.value.count
    if index == calls.value.count { calls.value.append(Call(index: index)) }
    sequence += 1
    with(index) { call in
      call.shard = shard
      call.slot = slots[Int(shard)].take(for: index)
      call.sequence = sequence
      call.waiter = waiter
      request(&call.request)
      call.startedAt = runtime.reactor.now
      call.madeAt = runtime.wallClockMilliseconds
      call.attempts = 0
      call.redirects = 0
      call.sent = nil
      send(&call)
    }
  }

  @inline(__always) private func with<Value>(_ index: Int, _ body: (inout Call) -> Value) -> Value {
    body(&calls.value[index])
  }

  func route(to shard: UInt32) -> NodeID? {
    runtime.access.knownLeader(of: shard) ?? hints[shard] ?? runtime.access.leader(of: shard)
  }

  private func send(_ call: inout Call, to chosen: NodeID? = nil) {
    guard let target = chosen ?? route(to: call.shard) else { return }
    let isLarge = call.request.byteCount >= SendWindow.callBytesMin && target != runtime.node
    if isLarge, !window.hasRoom(to: target) {
      if exchange(&call.queuesFor, with: target) != target {
        window.enqueue((call.index, call.sequence), for: target)
      }
      return
    }
    call.queuesFor = nil
    call.isInquiring = false
    let isRetry = call.attempts > 0
    if isRetry { runtime.counts.retries += 1 }
    call.attempts += 1
    call.sent = (target, runtime.reactor.now)
    let id = CallID(session: session, slot: call.slot, sequence: call.sequence)
    let request = call.request.bytes
    runtime.send(about: call.shard, to: target) {
      CallRecord.append(request.rawSpan, id, isRetry: isRetry, madeAt: call.madeAt, to: &$0)
    }
    guard isLarge else { return }
    call.occupies = target
    window.noteSent(request.count, to: target)
    if canInquire(call) { inquire(&call, at: target) }
  }

  /// A leader keeps no slots for the runtime's own calls.
  private func canInquire(_ call: Call) -> Bool {
    if case .closure = call.waiter { return false }
    return true
  }

  private func inquire(_ call: inout Call, at target: NodeID) {
    call.isInquiring = true
    call.sent = (target, runtime.reactor.now)
    let id = CallID(session: session, slot: call.slot, sequence: call.sequence)
    runtime.send(.inquiry(id), about: call.shard, to: target)
  }

  func confirmed(_ id: CallID, in shard: UInt32, by node: NodeID) {
    guard let index = index(of: id, in: shard), calls.value[index].sent?.to == node else { return }
    calls.value[index].isInquiring = false
    leaveWindow(index)
  }

  /// Sends the calls that have waited for the room.
  private func leaveWindow(_ index: Int) {
    guard let node = calls.value[index].occupies.take() else { return }
    window.noteGone(calls.value[index].request.byteCount, to: node)
    while let next = window.next(for: node) {
      guard next.index < calls.value.count else { continue }
      with(next.index) { call in
        guard call.sequence == next.sequence, call.queuesFor == node else { return }
        call.queuesFor = nil
        send(&call)
      }
    }
  }

  /// Gives up waiting for the last attempt. The next tick makes another.
  private func markUnsent(_ index: Int) {
    calls.value[index].sent = nil
    leaveWindow(index)
  }

  private func index(of id: CallID, in shard: UInt32) -> Int? {
    guard id.session == session, id.slot < slots[Int(shard)].calls.count else { return nil }
    let index = Int(slots[Int(shard)].calls[Int(id.slot)])
    return index < calls.value.count && calls.value[index].sequence == id.sequence ? index : nil
  }

  func answered(_ id: CallID, in shard: UInt32, _ result: SmallBytes, isFinal: Bool) {
    guard let index = index(of: id, in: shard) else { return }
    // A caller that heard of this process's crash might exit before the backtrace is printed.
    if ProcessCrash.hasTrapped, CallResult(decoding: result).blame != nil { return }
    if isFinal || calls.value[index].attempts == 1 { return release(index).complete(result) }
    // Another attempt may still take effect. It commits its result, unless it is refused too.
    if case .failure(.overloaded, _, let message) = CallResult(decoding: result) {
      fail(index, .overloaded, message)
    } else {
      markUnsent(index)
    }
  }

  func redirected(_ id: CallID, in shard: UInt32, by node: NodeID, to leader: NodeID?, isVoid: Bool)
  {
    guard let index = index(of: id, in: shard) else { return }
    if isVoid { calls.value[index].attempts -= 1 }
    guard calls.value[index].sent?.to == node else { return }
    markUnsent(index)
    with(index) { call in
      call.redirects += 1
      hints[shard] = leader ?? self.node(after: node)
      // Two nodes may name each other for a while.
      if let leader, call.redirects <= 3 { send(&call, to: leader) }
    }
  }

  private func node(after other: NodeID) -> NodeID {
    let nodes = runtime.access.reachableNodes
    return nodes.first { $0 > other } ?? nodes[0]
  }

  /// The indices of some open calls, oldest first.
  private func open(where isIncluded: (inout Call) -> Bool) -> [Int] {
    calls.value.indices.filter { with($0) { $0.sequence != 0 && isIncluded(&$0) } }
      .sorted { calls.value[$0].sequence < calls.value[$1].sequence }
  }

  func tick() {
    if calls.value.count > Self.keptMax { shrink() }
    if count == 0 { return }
    let now = runtime.reactor.now
    let due = open { call in
      guard call.sent == nil || now - call.startedAt >= Self.slowAfter else { return false }
      if case .task(let caller) = call.waiter {
        let slow = SlowCall(isWrite: true)
        call.waiter = .slow(slow)
        caller.resume(.slow(slow))
      }
      return hasTimedOut(call, at: now) || isDue(call, at: now)
    }
    for index in due {
      if hasTimedOut(calls.value[index], at: now) {
        fail(index, .timeout, "no reply within `callTimeout`: the actor is busy, or has no leader")
      } else if isDue(calls.value[index], at: now) {
        followUp(index)
      }
    }
  }

  private func followUp(_ index: Int) {
    if let target = calls.value[index].sent?.to {
      let call = calls.value[index]
      let mayHaveIt =
        runtime.access.knownLeader(of: call.shard).map { $0 == target } ?? !call.isInquiring
      if mayHaveIt, canInquire(call) { return with(index) { inquire(&$0, at: target) } }
      // The node may be dead, and any other names the leader.
      hints[call.shard] = node(after: target)
      markUnsent(index)
    }
    with(index) { send(&$0) }
  }

  private func hasTimedOut(_ call: Call, at now: Instant) -> Bool {
    if case .closure = call.waiter { return now - call.startedAt >= Self.ownTimeout }
    return now - call.startedAt >= runtime.options.callTimeout
  }

  private func isDue(_ call: Call, at now: Instant) -> Bool {
    guard let (target, sentAt) = call.sent else { return true }
    guard target != runtime.node, now - sentAt >= .milliseconds(100) else { return false }
    // Such a call is sent again whole, which a slow link must have time for.
    let isCrowded =
      !canInquire(call) && runtime.access.sendWindow(to: target) < LinkCongestion.windows.upperBound
    return now - sentAt >= Self.resendInterval * (isCrowded ? 8 : 1)
      || runtime.access.knownLeader(of: call.shard) ?? target != target
  }

  /// Drops the free end of a table that is mostly unused, and has new calls take its start.
  private func shrink() {
    guard free.count > calls.value.count / 4 * 3 else { return }
    calls.value = Array(calls.value[..<((calls.value.lastIndex { $0.sequence != 0 } ?? 0) + 1)])
    free = calls.value.indices.reversed().filter { calls.value[$0].sequence == 0 }
  }

  /// Returns a test of whether a task's call that was made so far still waits for another node.
  func pendingElsewhere() -> () -> Bool {
    { [self, last = sequence] in
      let others = runtime.access.reachableNodes.filter { $0 != runtime.node }
      return calls.value.contains { call in
        if case .closure = call.waiter { return false }
        return call.sequence != 0 && call.sequence <= last
          && route(to: call.shard).map(others.contains) == true
      }
    }
  }

  func abandon() {
    window = SendWindow { _ in 0 }
    for index in open(where: { _ in true }) { fail(index, .interrupted, "the node has stopped") }
  }

  private func fail(_ index: Int, _ code: ActorError.Code, _ message: String) {
    let outcome: ActorError.Outcome = calls.value[index].attempts > 0 ? .unknown : .notDone
    let waiter = release(index)
    if case .closure(let done) = waiter { return done(nil) }
    waiter.complete(CallResult.failure(code, outcome, message).encoded)
  }

  private func release(_ index: Int) -> Waiter {
    leaveWindow(index)
    free.append(index)
    return with(index) { call in
      slots[Int(call.shard)].free.append(call.slot)
      call.sequence = 0
      call.queuesFor = nil
      call.request.clear(keptBytesMax: 1024)
      return call.waiter.take()!
    }
  }
}

import CycladesReplicated
import CycladesState
import CycladesTransport

/// Sends calls to the leaders of their shards, again and again until each has a result.
final class OutgoingCalls {
  enum Waiter {
    case task(ReplicaCaller)
    /// A task whose call takes long, so that it can be cancelled.
    case slow(SlowCall)
    /// The runtime itself, which gets `nil` for a failure.
    case closure((SmallBytes?) -> Void)
  }

  /// A slot, which serves one call after another.
  private final class Call {
    let shard: UInt32
    let slot: UInt32
    var sequence: UInt64 = 0
    /// `nil` while it is free.
    var waiter: Waiter?
    /// From `Request.append`.
    var request = Reply()
    var startedAt = Instant(nanoseconds: 0)
    var madeAt: UInt64 = 0
    /// The attempts that may take effect.
    var attempts = 0
    var redirects = 0
    var sent: (to: NodeID, at: Instant)?
    /// Its position in `open`.
    var openIndex = 0

    init(shard: UInt32, slot: Int) {
      self.shard = shard
      self.slot = UInt32(slot)
    }
  }

  private unowned let runtime: ActorRuntime
  private let session: UInt64
  private var sequence: UInt64 = 0
  /// By shard.
  private var slots: [[Call]]
  private var free: [[Call]]
  private var open: [Call] = []
  /// For shards without a replica on this node: where the leader was last said to be.
  private var hints: [UInt32: NodeID] = [:]

  /// After this long a call or its answer may be lost.
  private static let resendInterval = Duration.seconds(1)
  /// For the runtime's own calls, which must succeed however short `callTimeout` is.
  private static let ownTimeout = Duration.seconds(10)

  init(_ runtime: ActorRuntime) {
    self.runtime = runtime
    session = runtime.reactor.random()
    slots = Array(repeating: [], count: runtime.options.shards)
    free = slots
  }

  var isEmpty: Bool { open.isEmpty }

  static let stopped = CallResult.failure(.interrupted, "the node has stopped")

  /// Gives `waiter` an encoded `CallResult`.
  func submit(_ request: RawSpan, to shard: UInt32, _ waiter: Waiter) {
    let call = free[Int(shard)].popLast() ?? Call(shard: shard, slot: slots[Int(shard)].count)
    if call.sequence == 0 { slots[Int(shard)].append(call) }
    sequence += 1
    call.sequence = sequence
    call.waiter = waiter
    call.request.append(request)
    call.startedAt = runtime.reactor.now
    call.madeAt = runtime.wallClockMilliseconds
    call.attempts = 0
    call.redirects = 0
    call.sent = nil
    call.openIndex = open.count
    open.append(call)
    send(call)
  }

  func route(to shard: UInt32) -> NodeID? {
    runtime.access.knownLeader(of: shard) ?? hints[shard] ?? runtime.access.leader(of: shard)
  }

  private func send(_ call: Call, to chosen: NodeID? = nil) {
    guard let target = chosen ?? route(to: call.shard) else { return }
    let isRetry = call.attempts > 0
    if isRetry { runtime.counts.retries += 1 }
    call.attempts += 1
    call.sent = (target, runtime.reactor.now)
    let id = CallID(session: session, slot: call.slot, sequence: call.sequence)
    let request = call.request.bytes
    runtime.send(about: call.shard, to: target) {
      CallRecord.append(request.rawSpan, id, isRetry: isRetry, madeAt: call.madeAt, to: &$0)
    }
  }

  private func call(_ id: CallID, _ shard: UInt32) -> Call? {
    guard id.session == session, id.slot < slots[Int(shard)].count else { return nil }
    let call = slots[Int(shard)][Int(id.slot)]
    return call.sequence == id.sequence && call.waiter != nil ? call : nil
  }

  func answered(_ id: CallID, in shard: UInt32, _ result: SmallBytes, isFinal: Bool) {
    guard let call = call(id, shard) else { return }
    // A caller that heard of this process's crash might exit before the backtrace is printed.
    if ProcessCrash.hasTrapped, CallResult(decoding: result).blame != nil { return }
    if isFinal || call.attempts == 1 { return complete(call, result) }
    // Another attempt may still take effect. It commits its result, unless it is refused too.
    if case .failure(.overloaded, _, let message) = CallResult(decoding: result) {
      fail(call, .overloaded, message)
    } else {
      call.sent = nil
    }
  }

  func redirected(_ id: CallID, in shard: UInt32, by node: NodeID, to leader: NodeID?, isVoid: Bool)
  {
    guard let call = call(id, shard) else { return }
    if isVoid { call.attempts -= 1 }
    guard call.sent?.to == node else { return }
    (call.sent, call.redirects) = (nil, call.redirects + 1)
    hints[call.shard] = leader ?? self.node(after: node)
    // Two nodes may name each other for a while.
    if let leader, call.redirects <= 3 { send(call, to: leader) }
  }

  private func node(after other: NodeID) -> NodeID {
    let nodes = runtime.access.reachableNodes
    return nodes.first { $0 > other } ?? nodes[0]
  }

  func tick() {
    let now = runtime.reactor.now
    let waiting = open.filter { $0.sent == nil || now - $0.startedAt >= .milliseconds(50) }
    for call in waiting.sorted(by: { $0.sequence < $1.sequence }) {
      let timeout =
        if case .closure = call.waiter { Self.ownTimeout } else { runtime.options.callTimeout }
      if now - call.startedAt >= timeout {
        fail(call, .timeout, "no reply within `callTimeout`: the actor is busy, or has no leader")
        continue
      }
      if case .task(let caller) = call.waiter {
        let slow = SlowCall(isWrite: true)
        call.waiter = .slow(slow)
        caller.resume(.slow(slow))
      }
      guard let (target, sentAt) = call.sent else {
        send(call)
        continue
      }
      if target == runtime.node { continue }
      let (known, age) = (runtime.access.knownLeader(of: call.shard), now - sentAt)
      if age >= Self.resendInterval {
        // The node may be dead, and any other names the leader.
        hints[call.shard] = node(after: target)
        send(call)
      } else if let known, known != target, age >= .milliseconds(100) {
        send(call)
      }
    }
  }

  func abandon() {
    for call in open.sorted(by: { $0.sequence < $1.sequence }) {
      fail(call, .interrupted, "the node has stopped")
    }
  }

  private func fail(_ call: Call, _ code: ActorError.Code, _ message: String) {
    if case .closure(let done) = call.waiter { call.waiter = .closure { _ in done(nil) } }
    complete(
      call, CallResult.failure(code, call.attempts > 0 ? .unknown : .notDone, message).encoded)
  }

  private func complete(_ call: Call, _ result: SmallBytes) {
    open.swapAt(call.openIndex, open.count - 1)
    open[call.openIndex].openIndex = call.openIndex
    free[Int(call.shard)].append(open.removeLast())
    call.request.clear(keptBytesMax: 1024)
    switch call.waiter.take()! {
    case .task(let caller): caller.resume(.reply(result))
    case .slow(let slow): slow.complete(.success(result))
    case .closure(let done): done(result)
    }
  }
}

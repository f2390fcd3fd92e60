import CycladesReplicated
import CycladesState
import CycladesTransport

/// Sends calls to the leaders of their shards, again and again until each has a result.
final class OutgoingCalls {
  private final class Call {
    var request: Request
    let shard: UInt32
    let caller: ReplicaCaller
    let startedAt: Instant
    /// Replaces `caller` for a call that takes long, so that it can be cancelled.
    var slow: SlowCall?
    /// The attempts that may take effect.
    var attempts = 0
    var redirects = 0
    var sent: (to: NodeID, at: Instant)?

    init(_ request: Request, shard: UInt32, _ caller: ReplicaCaller, at now: Instant) {
      (self.request, self.shard, self.caller, startedAt) = (request, shard, caller, now)
    }
  }

  private unowned let runtime: ActorRuntime
  private var keys: CallKeys
  /// By the sequence of their keys.
  private var calls: [UInt64: Call] = [:]
  /// For shards without a replica on this node: where the leader was last said to be.
  private var hints: [UInt32: NodeID] = [:]

  /// After this long a call or its answer may be lost.
  private static let resendInterval = Duration.seconds(1)

  init(_ runtime: ActorRuntime) {
    self.runtime = runtime
    keys = CallKeys(random: runtime.reactor.random())
  }

  var isEmpty: Bool { calls.isEmpty }

  static let stopped = CallResult.failure(.interrupted, "the node has stopped")

  /// Resumes `caller` with an encoded `CallResult`.
  func submit(_ request: Request, to shard: UInt32, _ caller: ReplicaCaller) {
    let call = Call(request, shard: shard, caller, at: runtime.reactor.now)
    call.request.key = keys.take(for: shard)
    call.request.madeAt = runtime.reactor.wallClockMilliseconds
    calls[call.request.key.sequence] = call
    send(call)
  }

  func route(to shard: UInt32) -> NodeID? {
    runtime.access.knownLeader(of: shard) ?? hints[shard] ?? runtime.access.leader(of: shard)
  }

  private func send(_ call: Call, to chosen: NodeID? = nil) {
    guard let target = chosen ?? route(to: call.shard) else { return }
    call.request.isRetry = call.attempts > 0
    if call.request.isRetry { runtime.counts.retries += 1 }
    call.attempts += 1
    call.sent = (target, runtime.reactor.now)
    runtime.send(.call(call.request), about: call.shard, to: target)
  }

  private func call(_ key: IdempotencyKey) -> Call? {
    calls[key.sequence].flatMap { $0.request.key.name == key.name ? $0 : nil }
  }

  func answered(_ key: IdempotencyKey, _ result: SmallBytes, isFinal: Bool) {
    guard let call = call(key) else { return }
    // A caller that heard of this process's crash might exit before the backtrace is printed.
    if runtime.isDying, CallResult(decoding: result).blame != nil { return }
    if isFinal || call.attempts == 1 { return complete(call, result) }
    // Another attempt may still take effect. It commits its result, unless it is refused too.
    if case .failure(.overloaded, _, let message) = CallResult(decoding: result) {
      fail(call, .overloaded, message)
    } else {
      call.sent = nil
    }
  }

  func redirected(_ key: IdempotencyKey, by node: NodeID, to leader: NodeID?, isVoid: Bool) {
    guard let call = call(key) else { return }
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
    let waiting = calls.values.filter { $0.sent == nil || now - $0.startedAt >= .milliseconds(50) }
    for call in waiting.sorted(by: { $0.request.key.sequence < $1.request.key.sequence }) {
      if now - call.startedAt >= runtime.options.callTimeout {
        fail(call, .timeout, "no reply within `callTimeout`: the actor is busy, or has no leader")
        continue
      }
      if call.slow == nil {
        call.slow = SlowCall(isWrite: true)
        call.caller.resume(.slow(call.slow!))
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
    for (_, call) in calls.sorted(by: { $0.key < $1.key }) {
      fail(call, .interrupted, "the node has stopped")
    }
  }

  private func fail(_ call: Call, _ code: ActorError.Code, _ message: String) {
    complete(
      call, CallResult.failure(code, call.attempts > 0 ? .unknown : .notDone, message).encoded)
  }

  private func complete(_ call: Call, _ result: SmallBytes) {
    calls[call.request.key.sequence] = nil
    keys.release(call.request.key, of: call.shard)
    guard let slow = call.slow else { return call.caller.resume(.reply(result)) }
    slow.complete(.success(result))
  }
}

import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// An `ActorRuntime` as other threads see it.
final class RuntimeHandle: Sendable {
  /// The calls that arrive before the reactor looks, for which there is one mailbox post.
  struct Inbox {
    var callers: [(shard: UInt32, caller: ReplicaCaller, isLarge: Bool)] = []
    /// What `Request.append` has written for each. The reactor does not copy the large ones.
    var requests = Reply()
    var largeRequests: [Reply] = []

    /// Resumes the tasks, because the runtime has ended.
    func drop() {
      for (_, caller, _) in callers { caller.resume(.reply(OutgoingCalls.stopped.encoded)) }
    }
  }

  let layout: KnownLayout
  private let mailbox: Mailbox
  private let isSimulated: Bool
  private let runtime: Confined<ActorRuntime>
  private let inbox = Lock(Inbox())
  // Made once, because a closure is an allocation.
  private let onCalls: @Sendable (Reactor) -> Void
  private let onDrop: @Sendable () -> Void
  private let onOutcomes: @Sendable (Reactor) -> Void

  init(_ runtime: ActorRuntime) {
    layout = runtime.layout
    mailbox = runtime.reactor.mailbox
    isSimulated = runtime.reactor.isSimulated
    let runtime = Confined(runtime)
    self.runtime = runtime
    onCalls = { [inbox] _ in runtime.value.takeCalls(from: inbox) }
    onDrop = { [inbox] in inbox.withLock { exchange(&$0, with: Inbox()) }.drop() }
    onOutcomes = { _ in runtime.value.collectOutcomes() }
  }

  func submit(_ request: Request, to shard: UInt32, _ caller: ReplicaCaller) {
    var large = request.invocation.byteCount < SendWindow.callBytesMin ? nil : Reply()
    if large != nil {
      large!.reserve(request.invocation.byteCount + 2 * ActorOptions.keyBytesMax)
      request.append(to: &large!)
    }
    let isFirst = inbox.withLock {
      if let large { $0.largeRequests.append(large) } else { request.append(to: &$0.requests) }
      $0.callers.append((shard, caller, large != nil))
      return $0.callers.count == 1
    }
    if isFirst { mailbox.post(onCalls, orDropped: onDrop) }
  }

  var isRunning: Bool { mailbox.post { (_: Reactor) in } }

  func notifyOfOutcomes() { mailbox.post(onOutcomes, orDropped: {}) }

  func post(
    _ body: @escaping @Sendable (ActorRuntime) -> Void,
    orDropped dropped: @escaping @Sendable () -> Void = {}
  ) {
    mailbox.post({ [runtime] _ in body(runtime.value) }, orDropped: dropped)
  }

  /// `nil` if the reactor has ended.
  func call<Value: Sendable>(_ body: @escaping @Sendable (ActorRuntime) -> Value) async -> Value? {
    await Resumption<Value?>.wait { caller in
      post({ caller.resume(body($0)) }, orDropped: { caller.resume(nil) })
    }
  }

  /// Makes a call of the runtime's own, for which a stop does not wait.
  func ask(_ request: Request, of shard: UInt32) async -> CallResult {
    await Resumption<CallResult>.wait { caller in
      post { runtime in
        guard runtime.workers != nil else { return caller.resume(OutgoingCalls.stopped) }
        runtime.call(request, on: shard) {
          caller.resume(
            $0.map(CallResult.init(decoding:)) ?? .failure(.timeout, "it has no leader"))
        }
      } orDropped: {
        caller.resume(OutgoingCalls.stopped)
      }
    }
  }

  /// An actor's state as this node's replica has it, without its turn. `nil` if there is no such replica.
  func committedState(of actor: ActorAddress, in shard: UInt32) async
    -> Result<StoredState?, any Error>?
  {
    let name = Reply.bytes(actor.append)
    switch await call({ $0.access.machine(of: shard)?.state.locate(name.rawSpan) }) ?? nil {
    case nil: return nil
    case .memory(let state): return .success(state)
    case let location?: return await offload { Result(catching: location.read) }
    }
  }

  /// Waits until all runs of a shard that have ended are committed; false if its leader here has resigned.
  func awaitCommits(in shard: UInt32) async -> Bool {
    await Resumption<Bool>.wait { caller in
      post { runtime in
        runtime.collectOutcomes()
        guard let leader = runtime.leader(of: shard) else { return caller.resume(false) }
        leader.gate.hold { caller.resume($0) }
      } orDropped: {
        caller.resume(false)
      }
    }
  }

  /// Runs work that blocks on a thread of its own, or at once in a simulation, where it is `nil` if the
  /// reactor has ended.
  nonisolated(nonsending) func offload<Value: Sendable>(_ work: @escaping @Sendable () -> Value)
    async -> Value?
  {
    if isSimulated { return isRunning ? work() : nil }
    return await Resumption<Value?>.wait { caller in
      if !startThread(name: "scan", { caller.resume(work()) }) { caller.resume(work()) }
    }
  }

  /// Call it once the reactor has ended.
  func abandon() { runtime.value.abandon() }
}

extension [RuntimeHandle] {
  /// The one that has a shard now.
  @inline(__always) func owner(of shard: Int) -> RuntimeHandle {
    count == 1 ? self[0] : self[Int(self[0].layout.group(of: UInt32(shard))) % count]
  }
}

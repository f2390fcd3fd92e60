import CycladesReplication
import CycladesState
import CycladesTransport

/// An `ActorRuntime` as other threads see it.
final class RuntimeHandle: Sendable {
  /// What arrives with every call. One mailbox post serves all that arrive before the reactor looks.
  enum Input: Sendable {
    case call(Request, shard: UInt32, ReplicaCaller)
    case report(MethodWorkers.Report)

    /// Resumes its task, because the runtime has ended.
    func drop() {
      switch self {
      case .call(_, _, let caller): caller.resume(.reply(OutgoingCalls.stopped.encoded))
      case .report(let report): report.next.resume(nil)
      }
    }
  }

  private let mailbox: Mailbox
  private let runtime: Confined<ActorRuntime>
  private let inbox = Lock([Input]())

  init(_ runtime: ActorRuntime) {
    mailbox = runtime.reactor.mailbox
    self.runtime = Confined(runtime)
  }

  func submit(_ input: Input) {
    let isFirst = inbox.withLock {
      $0.append(input)
      return $0.count == 1
    }
    guard isFirst else { return }
    post { [inbox] runtime in
      runtime.process { empty in inbox.withLock { swap(&$0, &empty) } }
    } orDropped: { [inbox] in
      for input in inbox.withLock({ exchange(&$0, with: []) }) { input.drop() }
    }
  }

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

  /// Call it once the reactor has ended.
  func abandon() { runtime.value.abandon() }
}

/// The task that waits for a command. Whoever resumes it gives it up.
///
/// A task first waits without a cancellation handler, which would take a seventh of the time of a
/// GET, and on an unchecked continuation, which takes no allocation. If the reply is late, the
/// client wakes it with a `LateReply`, for which it then waits in a way that can be cancelled.
@safe struct Caller: Sendable {
  /// What a task is woken with.
  enum Wakeup {
    case reply(StoreReply)
    case string(Range<Int>, in: [UInt8])
    indirect case failure(StoreClientError)
    case late(LateReply)
  }

  private let continuation: UnsafeContinuation<Wakeup, Never>
  /// Set once the continuation has been used for it. Such a caller is isolated to the actor.
  private(set) var late: LateReply?

  @inline(__always)
  nonisolated(nonsending) static func suspend(_ body: (Caller) -> Void) async -> Wakeup {
    await unsafe withUnsafeContinuation { body(unsafe Caller(continuation: $0)) }
  }

  /// Makes the task's part in a call cancellable.
  mutating func makeCancellable(_ call: Call) {
    guard late == nil else { return }
    let reply = LateReply(to: call)
    late = reply
    unsafe continuation.resume(returning: .late(reply))
  }

  func resume(_ result: CallResult) {
    if let late { return late.resolve(result) }
    switch result {
    case .success(let reply): unsafe continuation.resume(returning: .reply(reply))
    case .failure(let error): unsafe continuation.resume(returning: .failure(error))
    }
  }

  func resume(_ reply: CallGroup.Reply, _ strings: [UInt8]) {
    switch reply {
    case .whole(let reply): resume(.success(reply))
    case .string(let range) where late != nil: resume(.success(.bytes(Array(strings[range]))))
    case .string(let range): unsafe continuation.resume(returning: .string(range, in: strings))
    }
  }
}

/// The future result of a command that takes long. Unchecked: isolated to the client's actor.
final class LateReply: @unchecked Sendable {
  /// The call that carries the command, until it is resolved.
  var call: Call?
  private var result: CallResult?
  private var waiter: CheckedContinuation<CallResult, Never>?

  init(to call: Call) { self.call = call }

  func resolve(_ result: CallResult) {
    call = nil
    if let waiter = waiter.take() { waiter.resume(returning: result) } else { self.result = result }
  }

  func wait(_ waiter: CheckedContinuation<CallResult, Never>) {
    if let result { waiter.resume(returning: result) } else { self.waiter = waiter }
  }
}

import CycladesTransport

/// The task that waits for a command. Whoever resumes it gives it up.
///
/// A task first waits without a cancellation handler, which would take a seventh of the time of a
/// GET, and on an unchecked continuation, which takes no allocation. If the reply is late, the
/// client wakes it with a `LateReply`, for which it then waits in a way that can be cancelled.
@safe @usableFromInline struct Caller: Sendable {
  /// What a task is woken with.
  @usableFromInline enum Wakeup: Sendable {
    case reply(StoreReply)
    case string(Range<Int>, in: [UInt8])
    indirect case failure(StoreClientError)
    case late(LateReply)
    /// The command was not sent, because it needs more than the common path.
    case unsent
  }

  /// In the last two cases the caller is isolated to the actor.
  @unsafe private enum Target {
    case task(UnsafeContinuation<Wakeup, Never>)
    case late(LateReply)
    case pipeline(Pipeline, position: Int)
  }

  private var target: Target

  @usableFromInline init(_ task: UnsafeContinuation<Wakeup, Never>) { unsafe target = .task(task) }

  init(at position: Int, of pipeline: Pipeline) {
    unsafe target = .pipeline(pipeline, position: position)
  }

  var late: LateReply? { if case .late(let late) = unsafe target { late } else { nil } }
  var pipeline: Pipeline? { if case .pipeline(let all, _) = unsafe target { all } else { nil } }
  /// Whether any thread may resume it.
  var isTask: Bool { if case .task = unsafe target { true } else { false } }

  @inlinable @inline(__always)
  nonisolated(nonsending) static func suspend(_ body: (Caller) -> Void) async -> Wakeup {
    await unsafe withUnsafeContinuation { body(unsafe Caller($0)) }
  }

  func prefetchTask() {
    if case .task(let task) = unsafe target {
      prefetch(taskAt: unsafe unsafeBitCast(task, to: UInt.self))
    }
  }

  /// Makes the task's part in a call cancellable.
  mutating func makeCancellable(_ call: Call) {
    guard isTask else { return }
    let reply = LateReply(to: call)
    wake(.late(reply))
    unsafe target = .late(reply)
  }

  func resume(_ result: CallResult) {
    switch result {
    case .success(let reply): wake(.reply(reply))
    case .failure(let error): wake(.failure(error))
    }
  }

  func resume(_ reply: CallGroup.Reply, _ strings: [UInt8]) {
    switch reply {
    case .whole(let reply): wake(.reply(reply))
    case .string(let range): wake(.string(range, in: strings))
    }
  }

  @inline(__always) func wake(_ wakeup: consuming Wakeup) {
    switch unsafe target {
    case .task(let continuation): unsafe continuation.resume(returning: wakeup)
    case .late(let late): late.resolve(wakeup.result)
    case .pipeline(let pipeline, let position): pipeline.complete(position, wakeup)
    }
  }
}

extension [UInt8] {
  @usableFromInline func copy(_ range: Range<Int>) -> [UInt8] {
    precondition(range.lowerBound >= 0 && range.upperBound <= count)
    return unsafe withUnsafeBufferPointer { unsafe Array(UnsafeBufferPointer(rebasing: $0[range])) }
  }
}

extension Caller.Wakeup {
  @inline(__always) var result: CallResult {
    switch self {
    case .reply(let reply): .success(reply)
    case .string(let range, let strings):
      .success(.bytes(strings.copy(range)))
    case .failure(let error): .failure(error)
    case .late, .unsent: preconditionFailure("there is no result yet")
    }
  }
}

/// The future result of a command that takes long. Unchecked: isolated to the client's actor.
@usableFromInline final class LateReply: @unchecked Sendable {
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

import Synchronization

/// A thread-safe queue through which other threads run code on a reactor.
///
/// Posting appends to a list. A running reactor drains it at the end of each event loop iteration;
/// a parked one is woken once for any number of posts.
public final class Mailbox: Sendable {
  private struct Message {
    let run: @Sendable (Reactor) -> Void
    /// Called instead when the reactor ends first.
    var dropped: (@Sendable () -> Void)?
  }
  private struct State {
    var messages: [Message] = []
    var jobs: [ReactorJob] = []
    /// References to blocks that other threads are done with.
    var slices: [SliceReference] = []
    /// Whether further messages and jobs are refused.
    var closed = false
    /// The reactor's thread is done with its blocks.
    var hasEnded = false
    var isEmpty: Bool { messages.isEmpty && jobs.isEmpty && slices.isEmpty }

    mutating func take() -> (
      messages: [Message], jobs: [ReactorJob], slices: [SliceReference]
    ) {
      defer { (messages, jobs, slices) = ([], [], []) }
      return (messages, jobs, slices)
    }
  }
  private let state = Lock(State())
  private let hasMail = Atomic(false)
  private let parked = Atomic(false)
  private let waker: Waker

  init(waker: Waker) { self.waker = waker }

  /// Runs `body` on the reactor's thread, after everything posted before by the same thread.
  ///
  /// Returns false, and does not run it, when the reactor has stopped.
  @discardableResult
  public func post(_ body: @escaping @Sendable (Reactor) -> Void) -> Bool {
    deliver { $0.messages.append(Message(run: body)) }
  }

  /// Runs `body` on the reactor's thread, after everything posted before by the same thread.
  ///
  /// Returns false, and does not run it, when the reactor has stopped.
  @discardableResult
  public func post(_ body: @escaping @Sendable () -> Void) -> Bool { post { _ in body() } }

  /// Runs `body` on the reactor's thread. If the reactor stops or fails first, runs `dropped`
  /// instead, on any thread.
  package func post(
    _ body: @escaping @Sendable (Reactor) -> Void, orDropped dropped: @escaping @Sendable () -> Void
  ) {
    let isPosted = deliver { $0.messages.append(Message(run: body, dropped: dropped)) }
    if !isPosted { dropped() }
  }

  /// Enqueues a job on the reactor's executor. Returns false if the reactor has stopped.
  func post(_ job: ReactorJob) -> Bool { deliver { $0.jobs.append(job) } }

  /// Releases a block reference from a thread other than the reactor's.
  func giveBack(_ slice: SliceReference) {
    if deliver({ $0.slices.append(slice) }) { return }
    state.withLock { state in
      // After the reactor has ended, other threads release its blocks themselves, serialised by
      // this lock.
      if state.hasEnded { slice.release() } else { state.slices.append(slice) }
    }
  }

  private func deliver(_ change: (inout State) -> Void) -> Bool {
    state.withLock { state in
      guard !state.closed else { return false }
      change(&state)
      hasMail.store(true, ordering: .releasing)
      // Under the lock: `close` takes it too, so the waker's descriptor is still ours here.
      if parked.exchange(false, ordering: .acquiringAndReleasing) { waker.wake() }
      return true
    }
  }

  /// Runs everything that was posted. The reactor calls it once per iteration.
  func drain(_ reactor: Reactor) {
    guard hasMail.load(ordering: .acquiring) else { return }
    let mail = state.withLock { state in
      hasMail.store(false, ordering: .relaxed)
      return state.take()
    }
    for slice in mail.slices { slice.release() }
    for message in mail.messages { message.run(reactor) }
    reactor.executor.append(mail.jobs)
  }

  /// Drops what was posted and will not be run, when the reactor failed; returns the jobs.
  func discard() -> [ReactorJob] {
    let mail = state.withLock { $0.take() }
    for slice in mail.slices { slice.release() }
    for message in mail.messages { message.dropped?() }
    return mail.jobs
  }

  /// Records that the reactor's thread will not touch its blocks again.
  func end() {
    state.withLock { state in
      for slice in state.take().slices { slice.release() }
      state.hasEnded = true
    }
  }

  /// Announces that the reactor is about to park; false when there is mail.
  func prepareToPark() -> Bool {
    state.withLock { state in
      guard state.isEmpty else { return false }
      parked.store(true, ordering: .releasing)
      return true
    }
  }

  /// The reactor is awake; a post need not wake it.
  func unpark() { parked.store(false, ordering: .releasing) }

  /// Refuses further mail; false when there is still some to run.
  func close() -> Bool {
    state.withLock { state in
      guard state.isEmpty else { return false }
      state.closed = true
      return true
    }
  }
}

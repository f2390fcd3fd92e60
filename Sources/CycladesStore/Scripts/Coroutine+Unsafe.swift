internal import CycladesTransport
import Glibc

/// Code that can be suspended within a script, which Lua 5.1 itself cannot do inside `pcall`.
///
/// It has a thread for its stack, but never runs at the same time as its caller. So it shares their
/// state without locks, and a simulation stays deterministic.
@safe final class Coroutine: @unchecked Sendable {
  private enum Side: Int { case caller, body }

  private let turns = UnsafeMutablePointer<sem_t>.allocate(capacity: 2)
  private var body: (() -> Void)?

  /// `nil` if the system refuses a thread. Otherwise it must be resumed until `body` has returned.
  init?(_ body: @escaping () -> Void) {
    self.body = body
    for index in 0..<2 { unsafe sem_init(turns + index, 0, 0) }
    let isStarted = startThread(name: "script") { [self] in
      wait(as: .body)
      run()
      pass(to: .caller)
    }
    if !isStarted { return nil }
  }

  deinit { unsafe turns.deallocate() }

  /// Runs the body until it yields or returns.
  func resume() {
    pass(to: .body)
    wait(as: .caller)
  }

  /// Called by the body.
  func yield() {
    pass(to: .caller)
    wait(as: .body)
  }

  /// Also frees what the body has captured, before the caller goes on.
  @inline(never) private func run() { body.take()?() }

  private func pass(to side: Side) { unsafe sem_post(turns + side.rawValue) }

  /// It wakes now and then, because the watchdog takes a reactor that uses no CPU time for blocked.
  private func wait(as side: Side) {
    var deadline = timespec()
    repeat {
      unsafe clock_gettime(CLOCK_REALTIME, &deadline)
      let nanoseconds = deadline.tv_nsec + 5_000_000
      deadline.tv_sec += nanoseconds / 1_000_000_000
      deadline.tv_nsec = nanoseconds % 1_000_000_000
    } while unsafe sem_timedwait(turns + side.rawValue, &deadline) != 0
  }
}

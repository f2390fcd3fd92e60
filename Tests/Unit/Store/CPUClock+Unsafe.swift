import Glibc

/// The processor time of the calling thread. A bound on what synchronous code costs holds by this clock
/// however busy the machine is.
struct CPUClock {
  static var now: Duration {
    var time = timespec()
    unsafe clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
  }

  func measure(_ work: () throws -> Void) rethrows -> Duration {
    let start = Self.now
    try work()
    return Self.now - start
  }
}

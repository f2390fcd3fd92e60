import Glibc

/// The machine's wall clock, which a state must not read.
enum RealClock {
  /// Seconds since 1970.
  static var second: Int {
    var now = timespec()
    unsafe clock_gettime(CLOCK_REALTIME, &now)
    return now.tv_sec
  }

  /// Sleeps until the clock shows another second than `earlier`.
  static func wait(untilAfter earlier: Int) {
    while second == earlier { usleep(20_000) }
  }
}

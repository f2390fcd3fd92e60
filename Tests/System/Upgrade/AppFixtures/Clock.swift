import Glibc

/// Sets the package's wall clock back by five years, so that the pending timers are due whenever a
/// test opens the folders. The linker's `--wrap` directs the package's calls here.
@_cdecl("__wrap_clock_gettime")
public func pastClock(_ clock: clockid_t, _ time: UnsafeMutablePointer<timespec>) -> Int32 {
  let result = systemClock(clock, time)
  if clock == CLOCK_REALTIME { time.pointee.tv_sec -= 5 * 365 * 86400 }
  return result
}

private let systemClock = unsafeBitCast(
  dlsym(nil, "clock_gettime"),
  to: (@convention(c) (clockid_t, UnsafeMutablePointer<timespec>) -> Int32).self)

import Glibc

/// The time of day, in microseconds since 1970.
func microsecondsSinceEpoch() -> Int {
  var now = timespec()
  unsafe clock_gettime(CLOCK_REALTIME, &now)
  return now.tv_sec * 1_000_000 + now.tv_nsec / 1000
}

/// Returns the allocator's free pages to the system.
func releaseFreeMemory() {
  // The Glibc module does not declare it.
  guard let symbol = unsafe dlsym(nil, "malloc_trim") else { return }
  _ = unsafe unsafeBitCast(symbol, to: (@convention(c) (Int) -> Int32).self)(0)
}

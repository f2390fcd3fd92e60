import Glibc

/// The time of day, in microseconds since 1970.
func microsecondsSinceEpoch() -> Int {
  var now = timespec()
  unsafe clock_gettime(CLOCK_REALTIME, &now)
  return now.tv_sec * 1_000_000 + now.tv_nsec / 1000
}

internal import CycladesSupport
internal import CycladesTransport
import Glibc

/// The time of day, in microseconds since 1970.
func microsecondsSinceEpoch() -> Int {
  var now = timespec()
  unsafe clock_gettime(CLOCK_REALTIME, &now)
  return now.tv_sec * 1_000_000 + now.tv_nsec / 1000
}

/// The user and system CPU time of this process, in microseconds.
func processorTime() -> (own: Int, system: Int) {
  var usage = rusage()
  unsafe getrusage(Int32(RUSAGE_SELF.rawValue), &usage)
  func microseconds(_ time: timeval) -> Int { time.tv_sec * 1_000_000 + time.tv_usec }
  return (microseconds(usage.ru_utime), microseconds(usage.ru_stime))
}

/// The resident set size of this process in bytes; 0 if unknown.
func residentBytes() -> Int {
  // Pages: size, resident, shared, ...
  let fields = SystemLimits.beginning(of: "/proc/self/statm").split(separator: " ")
  guard fields.count > 1, let pages = Int(fields[1]) else { return 0 }
  return pages * Int(sysconf(Int32(_SC_PAGESIZE)))
}

/// Returns the allocator's free pages to the system.
func releaseFreeMemory() {
  // The Glibc module does not declare it.
  guard let symbol = unsafe dlsym(nil, "malloc_trim") else { return }
  _ = unsafe unsafeBitCast(symbol, to: (@convention(c) (Int) -> Int32).self)(0)
}

package import CycladesTransport
import Glibc

/// The user and system CPU time of this process, in microseconds.
package func processorTime() -> (own: Int, system: Int) {
  var usage = rusage()
  unsafe getrusage(Int32(RUSAGE_SELF.rawValue), &usage)
  func microseconds(_ time: timeval) -> Int { time.tv_sec * 1_000_000 + time.tv_usec }
  return (microseconds(usage.ru_utime), microseconds(usage.ru_stime))
}

/// The resident set size of this process in bytes; 0 if unknown.
package func residentBytes() -> Int {
  // Pages: size, resident, shared, ...
  let fields = SystemLimits.beginning(of: "/proc/self/statm").split(separator: " ")
  guard fields.count > 1, let pages = Int(fields[1]) else { return 0 }
  return pages * Int(sysconf(Int32(_SC_PAGESIZE)))
}

extension MetricSet {
  package mutating func addProcessUsage() {
    gauge("memory_resident_bytes", "The resident size of the process.", residentBytes())
    let time = processorTime()
    counter(
      "cpu_seconds_total", "The CPU time of the process.", microseconds: time.own + time.system)
  }
}

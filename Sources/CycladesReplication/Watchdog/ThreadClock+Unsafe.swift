import Glibc

/// The CPU-time clock of one thread, which any thread of the process can read.
package struct ThreadClock: Sendable {
  private var id = clockid_t()

  /// The clock of the calling thread.
  package init() { _ = unsafe pthread_getcpuclockid(pthread_self(), &id) }

  /// The CPU time that the thread has used, in user and kernel mode; 0 once it has exited.
  package var nanoseconds: UInt64 {
    var time = timespec()
    unsafe clock_gettime(id, &time)
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
  }
}

import Glibc

/// The system's message for an error number.
package func systemErrorText(_ errno: Int32) -> String {
  guard let text = unsafe strerror(errno) else { return "error \(errno)" }
  return unsafe String(cString: text)
}

/// The value of an environment variable; nil if it is unset or empty.
package func environmentVariable(_ name: String) -> String? {
  guard let value = unsafe getenv(name) else { return nil }
  let text = unsafe String(cString: value)
  return text.isEmpty ? nil : text
}

/// Sets an environment variable. No other thread may be reading the environment.
package func setEnvironmentVariable(_ name: String, to value: String) {
  unsafe setenv(name, value, 1)
}

/// The password with which command-line tools authenticate.
package var environmentPassword: String? { environmentVariable("CYCLADES_PASSWORD") }

/// The user name with which command-line tools authenticate.
package var environmentUser: String { environmentVariable("CYCLADES_USER") ?? "default" }

/// The name that tools expect in every server's certificate, instead of the host they connect to.
var environmentServerName: String? { environmentVariable("CYCLADES_TLS_SERVER_NAME") }

/// The process's limit on open file descriptors, including connections.
package func openFileLimit() -> Int {
  var limit = rlimit()
  unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
  return Int(clamping: limit.rlim_cur)
}

/// Raises the soft limit on open file descriptors, usually 1,024, to the hard limit.
package func raiseOpenFileLimit() {
  var limit = rlimit()
  unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
  limit.rlim_cur = limit.rlim_max
  unsafe setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
}

/// Writes all bytes, and waits for a descriptor that is not ready. Returns 0, or else an `errno`.
package func writeAll(_ bytes: [UInt8], to descriptor: Int32) -> Int32 {
  var rest = bytes[...]
  while !rest.isEmpty {
    let count = unsafe rest.withUnsafeBytes { unsafe write(descriptor, $0.baseAddress, $0.count) }
    if count >= 0 {
      rest.removeFirst(count)
    } else if errno == EAGAIN {
      usleep(1000)
    } else if errno != EINTR {
      return errno
    }
  }
  return 0
}

/// Writes to a terminal, whose errors there is nobody to tell.
package func writeAll(_ text: String, to descriptor: Int32) {
  _ = writeAll(Array(text.utf8), to: descriptor)
}

/// The clock of all reactors, in nanoseconds. It is monotonic and keeps running during suspend.
package func monotonicNanoseconds() -> UInt64 {
  var time = timespec()
  unsafe clock_gettime(CLOCK_BOOTTIME, &time)
  return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

extension Duration {
  /// Whole nanoseconds, clamped to between 0 and 292 years.
  package var nanosecondsClamped: UInt64 {
    let (seconds, attoseconds) = components
    guard seconds >= 0, attoseconds >= 0 else { return 0 }
    guard seconds < Int64.max / 1_000_000_000 else { return UInt64(Int64.max) }
    return UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
  }
}

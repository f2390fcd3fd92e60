import Glibc

/// The system's words for an error number.
package func systemErrorText(_ errno: Int32) -> String {
  guard let text = unsafe strerror(errno) else { return "error \(errno)" }
  return unsafe String(cString: text)
}

/// A variable of the process's environment; nil also when it is empty.
func environmentVariable(_ name: String) -> String? {
  guard let value = unsafe getenv(name) else { return nil }
  let text = unsafe String(cString: value)
  return text.isEmpty ? nil : text
}

/// What tools say to servers that want a password.
package var environmentPassword: String? { environmentVariable("CYCLADES_PASSWORD") }

/// Whose password that is.
package var environmentUser: String { environmentVariable("CYCLADES_USER") ?? "default" }

/// The name that tools expect in every server's certificate, instead of the host they connect to.
var environmentServerName: String? { environmentVariable("CYCLADES_TLS_SERVER_NAME") }

/// How tools talk to servers with TLS: when there are roots to trust in `CYCLADES_TLS_ROOTS`, and, for
/// servers that want to see one, with the certificate of two more variables.
///
/// Pass the result through `TLS.naming` for each connection, so that the host name is verified.
package func environmentTLS() throws(TransportError) -> TLS? {
  guard let roots = environmentVariable("CYCLADES_TLS_ROOTS") else { return nil }
  var tls = try TLS(
    certificate: environmentVariable("CYCLADES_TLS_CERTIFICATE"),
    key: environmentVariable("CYCLADES_TLS_KEY"), roots: roots, server: .any)
  tls.verifiesHostNames = true
  return tls
}

/// What the processes of MapReduce show each other: the same, when it has a certificate.
package func environmentFrameTLS() throws(TransportError) -> TLS? {
  environmentVariable("CYCLADES_TLS_CERTIFICATE") == nil ? nil : try environmentTLS()
}

/// How many files, connections included, the process may have open at a time.
package func openFileLimit() -> Int {
  var limit = rlimit()
  unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
  return Int(clamping: limit.rlim_cur)
}

/// Lets the process have as many files open as the system allows it. Shells begin programs with 1,024.
package func raiseOpenFileLimit() {
  var limit = rlimit()
  unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
  limit.rlim_cur = limit.rlim_max
  unsafe setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
}

/// The clock of all reactors, in nanoseconds: it never goes back, nor stops when the machine sleeps.
package func monotonicNanoseconds() -> UInt64 {
  var time = timespec()
  unsafe clock_gettime(CLOCK_BOOTTIME, &time)
  return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

extension Duration {
  /// Whole nanoseconds, at least 0; a duration beyond 292 years counts as that long.
  package var nanosecondsClamped: UInt64 {
    let (seconds, attoseconds) = components
    guard seconds >= 0, attoseconds >= 0 else { return 0 }
    guard seconds < Int64.max / 1_000_000_000 else { return UInt64(Int64.max) }
    return UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
  }
}

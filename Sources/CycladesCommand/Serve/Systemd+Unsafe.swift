import CycladesTools
import CycladesTransport
import Glibc

/// Sends a state such as `READY=1` to the service manager, if there is one; see sd_notify(3).
func notifyServiceManager(_ state: String) {
  guard var path = environmentVariable("NOTIFY_SOCKET").map({ Array($0.utf8) }), !path.isEmpty
  else {
    return
  }
  // An address in the abstract namespace.
  if path[0] == UInt8(ascii: "@") { path[0] = 0 }
  let address = unsafe withUnsafeBytes(of: sa_family_t(AF_UNIX)) { unsafe Array($0) } + path
  let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
  guard descriptor >= 0 else { return }
  defer { close(descriptor) }
  _ = unsafe address.withUnsafeBytes {
    unsafe sendto(
      descriptor, state, state.utf8.count, 0,
      $0.baseAddress?.assumingMemoryBound(to: sockaddr.self),
      socklen_t($0.count))
  }
}

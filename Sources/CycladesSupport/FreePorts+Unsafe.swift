package import CycladesTransport
import Glibc
import Synchronization

/// Returns local ports that are free now. While this process lives, no other caller gets them, in
/// this process or another.
///
/// For demos and tests that run a cluster on one machine: the nodes must know each other's ports
/// before they start, and find them free again after a restart.
package func freePorts(_ count: Int) throws(TransportError) -> [UInt16] {
  var ports: [UInt16] = []
  ownPorts.withLock { left in
    while ports.count < count {
      if left.isEmpty { left = claimPorts() }
      guard let port = left.popFirst() else { return }
      if canBind(port, isReused: false) { ports.append(port) }
    }
  }
  guard ports.count == count else {
    throw TransportError(.listenFailed, "no free port on 127.0.0.1", errno: errno)
  }
  return ports
}

/// Returns this port of 127.0.0.1 if it has no listener, and otherwise any free port.
package func freePort(preferring port: UInt16) throws(TransportError) -> UInt16 {
  // Closed connections in TIME_WAIT do not keep a listener from binding the port.
  canBind(port, isReused: true) ? port : try freePorts(1)[0]
}

private let ownPorts = Mutex<Range<UInt16>>(0..<0)

/// Claims a range of TCP ports until the process exits; empty if all ranges are claimed. The ranges
/// lie below the system's ephemeral ports.
///
/// The claim is a UDP socket bound to the range's first port, a lock that leaves no file behind.
package func claimPorts() -> Range<UInt16> {
  let lock = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
  for first in stride(from: UInt16(10_240), to: 32_768, by: 128).shuffled()
  where bindToLoopback(lock, first) {
    return first..<first + 128
  }
  close(lock)
  return 0..<0
}

private func canBind(_ port: UInt16, isReused: Bool) -> Bool {
  let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
  defer { close(descriptor) }
  var value: Int32 = isReused ? 1 : 0
  unsafe setsockopt(
    descriptor, SOL_SOCKET, SO_REUSEADDR, &value, socklen_t(MemoryLayout<Int32>.size))
  return bindToLoopback(descriptor, port)
}

/// Binds a socket to a port of 127.0.0.1. Returns false if the port is in use.
package func bindToLoopback(_ descriptor: Int32, _ port: UInt16) -> Bool {
  var address = sockaddr_in()
  address.sin_family = sa_family_t(AF_INET)
  address.sin_port = port.bigEndian
  address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
  return unsafe withUnsafePointer(to: &address) {
    unsafe $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
      unsafe bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
    }
  }
}

import Glibc
import Synchronization

/// Ports of this machine that are free now, and that no other caller is given while this process lives, in it or
/// in another one.
///
/// For clusters on one machine, in demonstrations and tests, whose nodes must know each other's ports
/// before they start, and find them free again when they return.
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

/// This port of 127.0.0.1 when nobody listens there, else any that is free.
package func freePort(preferring port: UInt16) throws(TransportError) -> UInt16 {
  // Connections that have ended keep no listener from their port.
  canBind(port, isReused: true) ? port : try freePorts(1)[0]
}

private let ownPorts = Mutex<Range<UInt16>>(0..<0)

/// TCP ports in a row that no other call returns, until the process ends; none when all are claimed. They are below
/// those that the system gives to outgoing connections.
///
/// They belong to whoever has the first of their numbers as a UDP port: a lock that leaves nothing behind.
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

/// Gives a socket a port of 127.0.0.1; false when that is taken.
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

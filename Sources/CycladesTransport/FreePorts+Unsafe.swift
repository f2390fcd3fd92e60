import Glibc
import Synchronization

/// Ports of this machine that are free now, and that no other caller is given, in this process or in
/// another one: until this process has asked for some hundred more.
///
/// For clusters on one machine, in demonstrations and tests, whose nodes must know each other's ports
/// before they start, and find them free again when they return.
package func freePorts(_ count: Int) throws(TransportError) -> [UInt16] {
  let ports = ownPorts.withLock { block in
    block = block ?? PortBlock.claim()
    return block?.take(count) ?? []
  }
  guard ports.count == count else {
    throw TransportError(.listenFailed, "no free port on 127.0.0.1", errno: errno)
  }
  return ports
}

/// This port of 127.0.0.1 when nobody listens there, else any that is free.
package func freePort(preferring port: UInt16) throws(TransportError) -> UInt16 {
  isFree(port) ? port : try freePorts(1)[0]
}

private let ownPorts = Mutex<PortBlock?>(nil)

/// TCP ports in a row that belong to whoever has the first of their numbers as a UDP port: a lock that ends
/// with its process, and leaves nothing behind.
package struct PortBlock {
  package static let size = 256
  /// Below those that the system gives to outgoing connections.
  private static let firsts = stride(from: 10_240, to: 32_768, by: size).map { UInt16($0) }

  private let first: UInt16
  private var next = 0

  /// One that nobody else has, until the process ends; `nil` when there is none.
  package static func claim() -> PortBlock? {
    let lock = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    if let first = firsts.shuffled().first(where: { bindToLoopback(lock, $0) }) {
      return PortBlock(first: first)
    }
    close(lock)
    return nil
  }

  /// The next ports that are free, round and round; fewer than `count` when there are no more.
  package mutating func take(_ count: Int) -> [UInt16] {
    var ports: [UInt16] = []
    for _ in 0..<Self.size where ports.count < count {
      let port = first + UInt16(next)
      next = (next + 1) % Self.size
      if isFree(port) { ports.append(port) }
    }
    return ports
  }
}

/// Whether nobody listens on this port of 127.0.0.1.
private func isFree(_ port: UInt16) -> Bool {
  let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
  defer { close(descriptor) }
  // Connections that have ended keep no listener from their port.
  var isReused: Int32 = 1
  unsafe setsockopt(
    descriptor, SOL_SOCKET, SO_REUSEADDR, &isReused, socklen_t(MemoryLayout<Int32>.size))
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

internal import CycladesSupport
internal import CycladesTransport
import Glibc

extension SocketAddress {
  /// An address at which other machines can reach this one, with port 0.
  static func ofThisMachine() -> SocketAddress {
    let name = SystemLimits.beginning(of: "/proc/sys/kernel/hostname").filter { !$0.isNewline }
    // Debian maps a machine's own name to 127.0.1.1, so the interfaces come next.
    return ([name] + interfaceHosts()).lazy.compactMap { try? SocketAddress(host: $0, port: 0) }
      .first { !["127.", "::1", "fe80"].contains(where: $0.host.hasPrefix) } ?? .loopback()
  }

  private static func interfaceHosts() -> [String] {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard unsafe getifaddrs(&first) == 0 else { return [] }
    defer { unsafe freeifaddrs(first) }
    var hosts: [String] = []
    var next = unsafe first
    while let entry = unsafe next?.pointee {
      unsafe next = entry.ifa_next
      guard let address = unsafe entry.ifa_addr, unsafe address.pointee.sa_family == AF_INET else {
        continue
      }
      let number = unsafe UnsafeRawPointer(address).load(as: sockaddr_in.self).sin_addr.s_addr
        .bigEndian
      hosts.append([24, 16, 8, 0].map { "\(number >> $0 & 255)" }.joined(separator: "."))
    }
    return hosts
  }
}

import Glibc

/// Updates keys with `WATCH` and `MULTI`, in two round trips, on many connections in lockstep.
struct WatchClient {
  private let sockets: [Int32]

  init(port: UInt16) {
    sockets = (0..<512).map { _ in
      var address = sockaddr_in()
      (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
      address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
      let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
      let status = unsafe withUnsafeBytes(of: address) {
        unsafe connect(
          descriptor, $0.baseAddress!.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
      }
      precondition(status == 0, "cannot connect")
      return descriptor
    }
  }

  /// An update that conflicts with another is made again in the next round.
  func run(_ count: Int, _ key: (Int) -> String) {
    var (next, keys) = (0, [String]())
    while next < count || !keys.isEmpty {
      while keys.count < sockets.count, next < count {
        keys.append(key(next))
        next += 1
      }
      for (socket, key) in zip(sockets, keys) { send("WATCH \(key)\r\nGET \(key)\r\n", on: socket) }
      for (socket, key) in zip(sockets, keys) {
        let lines = receive(on: socket) { $0.count == 3 || $0.last == "$-1" }
        let balance = lines.count == 3 ? Int(lines[2])! : 0
        send("MULTI\r\nSET \(key) \(balance + 1)\r\nEXEC\r\n", on: socket)
      }
      keys = zip(sockets, keys).filter { socket, _ in
        receive(on: socket) { $0.count == 4 || $0.last == "*-1" }.count == 3
      }.map(\.1)
    }
  }

  private func send(_ text: String, on socket: Int32) {
    precondition(unsafe write(socket, text, text.utf8.count) == text.utf8.count)
  }

  private func receive(on socket: Int32, until isComplete: ([String]) -> Bool) -> [String] {
    var (bytes, end) = ([UInt8](repeating: 0, count: 128), 0)
    while true {
      let count = unsafe bytes[end...].withUnsafeMutableBytes {
        unsafe read(socket, $0.baseAddress, $0.count)
      }
      precondition(count > 0, "the server has failed")
      end += count
      let lines = bytes[..<end].split(separator: 10, omittingEmptySubsequences: false).dropLast()
        .map { String(decoding: $0.dropLast(), as: UTF8.self) }
      if isComplete(lines) { return lines }
    }
  }
}

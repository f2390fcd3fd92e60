import Glibc

/// A real redis-server on a Unix socket of its own, without persistence; stopped and removed when
/// the object goes.
final class RedisServer {
  static let path = "/usr/bin/redis-server"
  static let isInstalled = unsafe access(path, X_OK) == 0

  private let folder: String
  private let process: pid_t
  private let client: RedisConnection

  struct Failure: Error { let what: String }

  init(_ path: String = RedisServer.path) throws {
    var template = Array("/tmp/cyclades-redis-XXXXXX".utf8CString)
    guard unsafe mkdtemp(&template) != nil else { throw Failure(what: "mkdtemp") }
    folder = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    let socket = folder + "/redis.sock"
    process = try Self.spawn([
      path, "--port", "0", "--unixsocket", socket, "--save", "", "--appendonly", "no",
      "--databases", "16", "--dir", folder, "--logfile", folder + "/log",
    ])
    for _ in 0..<500 {
      if let client = RedisConnection(socket) {
        self.client = client
        return
      }
      usleep(10_000)
    }
    throw Failure(what: "redis-server does not answer")
  }

  /// Another client of the same server.
  func connect() throws -> RedisConnection {
    guard let client = RedisConnection(folder + "/redis.sock") else {
      throw Failure(what: "connect")
    }
    return client
  }

  func call(_ requests: [[[UInt8]]]) throws -> [[UInt8]] { try client.call(requests) }

  func call(_ words: String...) throws -> String {
    String(decoding: try client.call([words.map { Array($0.utf8) }])[0], as: UTF8.self)
  }

  func answer(_ bytes: [UInt8]) throws -> [UInt8] { try client.answer(bytes) }

  deinit {
    kill(process, SIGKILL)
    _ = waitpid(process, nil, 0)
    for name in ["redis.sock", "log"] { unsafe unlink(folder + "/" + name) }
    unsafe rmdir(folder)
  }

  static func spawn(_ arguments: [String]) throws -> pid_t {
    var process = pid_t()
    var actions = unsafe posix_spawn_file_actions_t()
    unsafe posix_spawn_file_actions_init(&actions)
    defer { unsafe posix_spawn_file_actions_destroy(&actions) }
    unsafe posix_spawn_file_actions_addopen(&actions, 1, "/dev/null", O_WRONLY, 0)
    unsafe posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0)
    var pointers = unsafe arguments.map { unsafe strdup($0) } + [nil]
    defer { unsafe pointers.forEach { unsafe free($0) } }
    guard unsafe posix_spawn(&process, pointers[0]!, &actions, nil, &pointers, environ) == 0
    else { throw Failure(what: "posix_spawn") }
    return process
  }

}

/// A client that sends commands, or listens.
final class RedisConnection {
  private let descriptor: Int32
  private var input: [UInt8] = []
  private var position = 0

  private typealias Failure = RedisServer.Failure

  /// Connects to a Unix socket; `nil` when nobody answers there.
  init?(_ path: String) {
    descriptor = Self.connect(path)
    if descriptor < 0 { return nil }
  }

  /// Connects to a port of 127.0.0.1.
  init?(port: UInt16) {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    self.descriptor = descriptor
    var address = sockaddr_in()
    (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    let result = unsafe withUnsafePointer(to: &address) { pointer in
      unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        unsafe Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    }
    if result != 0 { return nil }
  }

  deinit { if descriptor >= 0 { close(descriptor) } }

  private static func connect(_ path: String) -> Int32 {
    let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    unsafe withUnsafeMutableBytes(of: &address.sun_path) { field in
      for (index, byte) in path.utf8.enumerated() { unsafe field[index] = byte }
    }
    let result = unsafe withUnsafePointer(to: &address) { pointer in
      unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        unsafe Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    if result == 0 { return descriptor }
    close(descriptor)
    return -1
  }

  /// Sends requests and returns the replies, one for each. Pipelines stay below 8 KiB, because
  /// Valkey 9.1 at times stops answering in the middle of one that exceeds its read buffer.
  func call(_ requests: [[[UInt8]]]) throws -> [[UInt8]] {
    var (replies, unsent): ([[UInt8]], [UInt8]) = ([], [])
    func send(upTo end: Int) throws {
      try write(unsent)
      unsent = []
      while replies.count < end { replies.append(try readReply()) }
    }
    for (index, words) in requests.enumerated() {
      let bytes = request(words)
      if unsent.count + bytes.count > 8192 { try send(upTo: index) }
      unsent += bytes
    }
    try send(upTo: requests.count)
    return replies
  }

  /// Sends bytes that need not be a request and returns the first reply.
  func answer(_ bytes: [UInt8]) throws -> [UInt8] {
    try write(bytes)
    return try readReply()
  }

  private func write(_ bytes: [UInt8]) throws {
    var sent = 0
    while sent < bytes.count {
      let count = unsafe bytes.withUnsafeBytes { raw in
        unsafe Glibc.send(descriptor, raw.baseAddress! + sent, raw.count - sent, 0)
      }
      guard count > 0 else { throw Failure(what: "send") }
      sent += count
    }
  }

  private func fill() throws {
    if position > 1 << 20 {
      input.removeFirst(position)
      position = 0
    }
    var chunk = [UInt8](repeating: 0, count: 1 << 16)
    let count = unsafe recv(descriptor, &chunk, chunk.count, 0)
    guard count > 0 else { throw Failure(what: "recv") }
    input += chunk[..<count]
  }

  /// The bytes of the next reply, nested elements included.
  func readReply() throws -> [UInt8] {
    var line: [UInt8] = []
    while true {
      while position == input.count { try fill() }
      line.append(input[position])
      position += 1
      if input[position - 1] == 10, line.count >= 2, line[line.count - 2] == 13 { break }
    }
    let number = Int(String(decoding: line.dropFirst().dropLast(2), as: UTF8.self)) ?? -1
    switch line[0] {
    case UInt8(ascii: "$") where number >= 0, UInt8(ascii: "=") where number >= 0:
      while input.count - position < number + 2 { try fill() }
      defer { position += number + 2 }
      return line + input[position..<position + number + 2]
    case UInt8(ascii: "*") where number > 0, UInt8(ascii: "~") where number > 0:
      return try (0..<number).reduce(into: line) { bytes, _ in bytes += try readReply() }
    case UInt8(ascii: "%") where number > 0:
      return try (0..<number * 2).reduce(into: line) { bytes, _ in bytes += try readReply() }
    default:
      return line
    }
  }
}

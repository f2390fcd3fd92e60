import FoundationEssentials
import Glibc

/// A node with 16 shards in a process of its own, and a connection to its plain port.
final class ShardedServer {
  /// The `cyclades` command, which `make differential` names for its second run.
  static let program = ProcessInfo.processInfo.environment["CYCLADES_SHARDED"]

  private let folder = FileManager.default.temporaryDirectory.path + "/cyclades-test-\(UUID())"
  private var process: pid_t?
  private var client: RedisConnection?

  init(_ program: String) throws {
    var port: UInt16 = 0
    for _ in 0..<3000 {
      // A node exits if one of its ports is taken.
      if process.map({ waitpid($0, nil, WNOHANG) > 0 }) ?? true {
        port = UInt16.random(in: 10_000..<30_000)
        let addresses = zip(["plain", "listen", "peer-listen"], port...).map {
          "--\($0)=127.0.0.1:\($1)"
        }
        process = try RedisServer.spawn(
          [program, "serve", "--shards=16", "--data=\(folder)"] + addresses)
      }
      usleep(20_000)
      client = RedisConnection(port: port)
      // This needs all shards, and transactions across them.
      if (try? call(["MULTI", "DBSIZE", "EXEC"].map { bytes($0) }))?.last
        == Array("*1\r\n:0\r\n".utf8)
      {
        return
      }
    }
    throw RedisServer.Failure(what: "\(program) does not answer")
  }

  func call(_ requests: [[[UInt8]]]) throws -> [[UInt8]] { try client?.call(requests) ?? [] }

  deinit {
    if let process {
      kill(process, SIGKILL)
      _ = waitpid(process, nil, 0)
    }
    try? FileManager.default.removeItem(atPath: folder)
  }
}

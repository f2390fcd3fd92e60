import CycladesClient
import CycladesTransport

/// Where a source server listens, and how to log in to it.
struct RedisEndpoint: Sendable {
  var host: String
  var port: Int
  /// The arguments of AUTH.
  var credentials: [String]?
  var tls: TLS?
  /// The server's certificate must be valid for one of these.
  var certificateNames: [String]
  let executor: ReactorExecutor

  /// `HOST:PORT`, for messages.
  var name: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// A RESP2 connection to a source server. Unchecked: one task uses it at a time.
final class RedisServer: @unchecked Sendable {
  typealias Reply = Result<StoreReply, StoreServerError>

  /// The read timeout. A server sends a newline every second while it saves a dump, and a PING to
  /// its replicas every ten.
  static let timeout = Duration.seconds(60)

  let name: String
  private var connection: Connection
  private var parser = ReplyParser()
  private var replies: ArraySlice<ReplyParser.Item> = []

  /// Connects and authenticates.
  init(_ endpoint: RedisEndpoint) async throws {
    let connection = try await Self.connect(to: endpoint)
    name = endpoint.name
    self.connection = consume connection
    guard let credentials = endpoint.credentials,
      case .failure(let error) = try await ask(["AUTH"] + credentials)
    else { return }
    // Not the server's text: some errors repeat the arguments.
    let cause =
      error.kind == "WRONGPASS" || error.description.hasPrefix("ERR invalid password")
      ? "WRONGPASS, the user name or the password is wrong" : "the server may not expect a password"
    throw CommandFailure("\(name) refused AUTH: \(cause). Check the URL's user and REDISCLI_AUTH")
  }

  private static func connect(to endpoint: RedisEndpoint) async throws -> Connection {
    let addresses = try await SocketAddress.resolve(host: endpoint.host, port: endpoint.port)
    var names = endpoint.certificateNames[...]
    while true {
      var tls = endpoint.tls
      if let name = names.popFirst() { tls?.server = .named(name) }
      do throws(TransportError) {
        return try await Connection.connect(to: addresses, on: endpoint.executor, tls: tls)
      } catch {
        guard error.code == .tlsFailed else {
          let advice = tls == nil || error.code == .refused ? "" : ". Without TLS, use redis://"
          throw CommandFailure("cannot connect to the source \(endpoint.name): \(error)\(advice)")
        }
        guard names.isEmpty else { continue }
        throw CommandFailure(
          "cannot connect to the source \(endpoint.name): \(error). Pass its CA certificate "
            + "with --from-tls-roots, and use a host name that is in its certificate")
      }
    }
  }

  // MARK: Commands

  /// Sends a command and returns its reply.
  func ask(_ words: [String]) async throws -> Reply {
    try await send([words.map { Array($0.utf8) }])
    return try await reply()
  }

  /// Sends a command that must succeed.
  func require(_ words: [String]) async throws -> StoreReply {
    switch try await ask(words) {
    case .success(let reply): return reply
    case .failure(let error):
      throw CommandFailure("\(name) refused \(words.joined(separator: " ")): \(error)")
    }
  }

  /// The fields of a section of INFO; `nil` if the server refuses the command.
  func info(_ section: String) async throws -> [String: String]? {
    guard case .success(let reply) = try await ask(["INFO", section]), let text = reply.string
    else { return nil }
    var fields: [String: String] = [:]
    for line in text.split(whereSeparator: \.isNewline) {
      guard let colon = line.firstIndex(of: ":") else { continue }
      fields[String(line[..<colon])] = String(line[colon...].dropFirst())
    }
    return fields
  }

  func send(_ requests: [[[UInt8]]]) async throws {
    try await connection.write(requests.flatMap(RequestEncoding.request))
  }

  /// The next reply to what was sent.
  func reply() async throws -> Reply {
    while true {
      switch replies.popFirst() {
      case .reply(let reply), .push(let reply): return .success(reply)
      case .failure(let error) where error.kind == "NOAUTH":
        throw CommandFailure(
          "\(name) requires a password (NOAUTH). Set REDISCLI_AUTH")
      case .failure(let error): return .failure(error)
      case nil:
        do {
          guard let bytes = try await connection.next(within: Self.timeout) else {
            throw CommandFailure("the server closed it")
          }
          replies = try parser.take(bytes.span)[...]
        } catch {
          throw CommandFailure(
            "the connection to \(name) failed: \(error). A server with TLS needs rediss://, and may need "
              + "--from-tls-certificate")
        }
      }
    }
  }

  // MARK: Replication, which is not framed as replies

  /// The next line; `nil` when the server closed the connection.
  func line() async throws -> String? { try await connection.nextLine(within: Self.timeout) }

  /// The next bytes; `nil` when the server closed the connection.
  func bytes(within limit: Duration) async throws(TransportError) -> [UInt8]? {
    guard let piece = try await connection.next(within: limit) else { return nil }
    return piece.span.array
  }
}

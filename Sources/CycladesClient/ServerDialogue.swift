package import CycladesTransport

/// One connection to one server, for those who ask one question after the other: tools.
package struct ServerDialogue: ~Copyable {
  private var connection: Connection
  private var parser = ReplyParser()
  private var items: [ReplyParser.Item] = []

  /// Connects, and chooses RESP3. Password and TLS are those of the environment.
  package static func begin(
    with address: SocketAddress, on executor: ReactorExecutor, timeout: Duration
  ) async throws -> ServerDialogue {
    var dialogue = ServerDialogue(
      connection: try await Connection.connect(
        to: [address], on: executor, tls: try environmentTLS()?.naming(address), timeout: timeout))
    let password = environmentPassword.map { ["AUTH", environmentUser, $0] } ?? []
    _ = try await dialogue.ask(["HELLO", "3"] + password, within: timeout)
    return dialogue
  }

  private init(connection: consuming Connection) { self.connection = connection }

  /// Sends a command and waits for its reply.
  ///
  /// - Throws: `StoreServerError` when that is an error, `TransportError` when there is none in time.
  package mutating func ask(_ words: [String], within limit: Duration) async throws -> StoreReply {
    try await ask(words.map { Array($0.utf8) }, within: limit)
  }

  /// The same for words of any bytes.
  package mutating func ask(_ words: [[UInt8]], within limit: Duration) async throws -> StoreReply {
    try await askAll([words], within: limit)[0].get()
  }

  /// Sends commands at once, which take effect in their order, and returns what became of each.
  package mutating func askAll(
    _ requests: [[[UInt8]]], within limit: Duration
  ) async throws -> [Result<StoreReply, StoreServerError>] {
    try await connection.write(requests.flatMap(RequestEncoding.request))
    return try await replies(requests.count, within: limit)
  }

  /// Sends a command, so that several servers can be asked at the same time; `reply` waits for what became of it.
  package mutating func send(_ words: [String]) async throws {
    try await connection.write(RequestEncoding.request(words.map { Array($0.utf8) }))
  }

  /// The reply to what was sent; throws as `ask` does.
  package mutating func reply(within limit: Duration) async throws -> StoreReply {
    try await replies(1, within: limit)[0].get()
  }

  private mutating func replies(
    _ count: Int, within limit: Duration
  ) async throws -> [Result<StoreReply, StoreServerError>] {
    while items.count < count {
      guard let bytes = try await connection.next(within: limit) else {
        throw StoreServerError("CLOSED the server closed the connection")
      }
      items += try parser.take(bytes.span)
    }
    defer { items.removeFirst(count) }
    return items.prefix(count).map { item in
      switch item {
      case .reply(let reply), .push(let reply): .success(reply)
      case .failure(let error): .failure(error)
      }
    }
  }
}

package import CycladesTransport
internal import DequeModule

/// A simple request-reply connection to one server, for command-line tools.
package struct ServerDialogue: ~Copyable {
  private var connection: Connection
  private var parser = ReplyParser()
  private var items: Deque<ReplyParser.Item> = []

  /// Connects and selects RESP3. The password and TLS settings come from the environment.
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
  /// - Throws: `StoreServerError` for an error reply, `TransportError` on a timeout.
  package mutating func ask(_ words: [String], within limit: Duration) async throws -> StoreReply {
    try await ask(words.map { Array($0.utf8) }, within: limit)
  }

  /// Sends a command with binary arguments and waits for its reply.
  package mutating func ask(_ words: [[UInt8]], within limit: Duration) async throws -> StoreReply {
    try await askAll([words], within: limit)[0].get()
  }

  /// Pipelines commands, which run in order, and returns the result of each.
  package mutating func askAll(
    _ requests: [[[UInt8]]], within limit: Duration
  ) async throws -> [Result<StoreReply, StoreServerError>] {
    try await connection.write(requests.flatMap(RequestEncoding.request))
    return try await replies(requests.count, within: limit)
  }

  /// Sends a command without waiting, so that several servers can be queried concurrently. Call
  /// `reply` for the result.
  package mutating func send(_ words: [String]) async throws {
    try await connection.write(RequestEncoding.request(words.map { Array($0.utf8) }))
  }

  /// Waits for the reply to the command that was sent. Throws as `ask` does.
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

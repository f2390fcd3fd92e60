import CycladesReplication
import CycladesStore
import CycladesTransport

/// The arguments of MIGRATE.
struct MigrateRequest {
  /// `host:port`
  let address: String
  let database: Int64
  let timeout: Duration
  var keys: [[UInt8]]
  var isCopy = false
  var replaces = false
  /// The arguments of AUTH, if any.
  var credentials: [[UInt8]] = []
}

/// One MIGRATE: watches and dumps the keys, restores them at the target, and deletes them here.
///
/// A shard cannot wait for another server, as Redis does. Other clients go on instead, and nothing
/// is deleted if one of them has changed a key meanwhile.
final class KeyMigration {
  private let request: MigrateRequest
  private weak var client: ClientConnection?
  private let cluster: ClusterView
  private let parser: RequestParser
  private let sequence: UInt64
  /// The stored names of the keys.
  private let names: [[UInt8]]
  private var versions: [Int64] = []

  private static let keyBytesMax = 1 << 20

  /// Authorizes the request as a DUMP and DEL of its keys, and starts it.
  static func start(_ request: MigrateRequest, for client: ClientConnection) {
    let cluster = client.clients.cluster
    // No longer key can exist, so none has to fit into the requests below.
    var request = request
    request.keys.removeAll { $0.count > keyBytesMax }
    let parser = RequestParser()
    for name in request.isCopy ? ["dump"] : ["dump", "del"] {
      for key in request.keys {
        let isAllowed = parser.with(name, key) { client.node.access.authorize($0, $1, for: client) }
        if !isAllowed { return }
      }
    }
    let shards = Set(request.keys.map { cluster.table.shard(of: $0.rawSpan) })
    guard shards.count == 1 || !shards.isEmpty && client.port == .plain
    else {
      return client.respond { shards.isEmpty ? $0.appendSimple("NOKEY") : Refusals.crossShard(&$0) }
    }
    KeyMigration(request, parser, for: client).watch()
  }

  private init(_ request: MigrateRequest, _ parser: RequestParser, for client: ClientConnection) {
    self.request = request
    self.parser = parser
    self.client = client
    cluster = client.clients.cluster
    names = request.keys.map { KeyName.kept($0, in: client.database) }
    sequence = client.waitForTask()
  }

  private func watch() {
    submit(PackedCommand.watch(names)) { [self] reply in
      versions = RESPReader.integers(reply.rawSpan) ?? []
      var reads = TransactionBuilder()
      for name in names {
        for command in ["dump", "pttl"] { parser.with(command, name) { reads.append($0, $1, .v2) } }
      }
      submit(reads.finish(.v2)) { self.send(Self.elements(of: $0)) }
    }
  }

  /// - Parameter values: the replies to DUMP and PTTL for each key.
  private func send(_ values: [[UInt8]]) {
    if let error = values.first(where: { RESPReader.isError($0.rawSpan) }) {
      return finish { $0.append(contentsOf: error) }
    }
    var commands = request.credentials.isEmpty ? [] : [[Array("AUTH".utf8)] + request.credentials]
    commands.append(["SELECT", String(request.database)].map { Array($0.utf8) })
    var sent: [Int] = []
    for (index, key) in request.keys.enumerated() {
      let (dump, remaining) = (values[2 * index], values[2 * index + 1])
      guard let payload = RESPReader.strings(dump.rawSpan).first else { continue }
      let ttl = RESPReader.integer(remaining.rawSpan).map { $0 < 0 ? 0 : max($0, 1) }
      commands.append(
        [Array("RESTORE".utf8), key, Array(String(ttl ?? 0).utf8), payload]
          + (request.replaces ? [Array("REPLACE".utf8)] : []))
      sent.append(index)
    }
    if sent.isEmpty { return finish { $0.appendSimple("NOKEY") } }
    MigrateTarget.send(
      commands, to: request.address, tls: cluster.configuration.targetTLS, timeout: request.timeout,
      cluster.reactor
    ) { [self] result in
      switch result {
      case .failure(let failure): finish { $0.appendError(failure.message) }
      case .success(let errors):
        // If AUTH or SELECT failed, no key is where it should be.
        let isReady = errors.dropLast(sent.count).allSatisfy { $0 == nil }
        let restored = zip(sent, errors.suffix(sent.count)).filter { isReady && $1 == nil }
        delete(request.isCopy ? [] : restored.map(\.0), error: errors.compactMap { $0 }.first)
      }
    }
  }

  private func delete(_ indices: [Int], error: String?) {
    let answer: (inout Reply) -> Void = { reply in
      guard let error else { return reply.appendOK() }
      reply.appendError("ERR Target instance replied with error: \(error)")
    }
    if indices.isEmpty { return finish(answer) }
    var deletions = TransactionBuilder()
    for index in indices {
      deletions.watch(names[index], version: versions[index])
      parser.with("del", names[index]) { deletions.append($0, $1, .v2) }
    }
    submit(deletions.finish(.v2), isLast: true) { [self] reply in
      guard RESPReader.isNull(reply.rawSpan) else { return finish(answer) }
      finish {
        $0.appendError(
          "ERR a key changed during MIGRATE, so none was deleted here; repeat it with REPLACE")
      }
    }
  }

  /// Submits a write to the keys' shard, and calls `next` unless it fails.
  ///
  /// - Parameter isLast: whether the target has the keys by now.
  private func submit(
    _ command: [UInt8], isLast: Bool = false, _ next: @escaping ([UInt8]) -> Void
  ) {
    cluster.write(command, to: .severalShards) { [self] outcome, reply in
      if outcome == .done, !RESPReader.isError(reply.rawSpan) { return next(reply) }
      finish {
        if isLast {
          $0.appendError("UNKNOWNOUTCOME the target has the keys, but they may still be here too")
        } else if outcome == .done {
          $0.append(contentsOf: reply)
        } else {
          Refusals.noLeader(&$0)
        }
      }
    }
  }

  private func finish(_ write: (inout Reply) -> Void) {
    client?.completeBarrier(sequence) { write(&$1) }
  }

  /// The elements of an array reply.
  private static func elements(of reply: [UInt8]) -> [[UInt8]] {
    var (elements, start) = ([[UInt8]](), RESPReader.arrayStart(reply.rawSpan) ?? reply.count)
    while start < reply.count {
      let end = RESPReader.end(of: reply.rawSpan, at: start)
      elements.append(Array(reply[start..<end]))
      start = end
    }
    return elements
  }
}

extension RequestParser {
  /// Calls `body` with the request `name key`.
  fileprivate func with<Value>(
    _ name: String, _ key: [UInt8], _ body: (Command, borrowing Arguments) -> Value
  ) -> Value {
    var request = Reply()
    request.appendArray(2)
    for word in [Array(name.utf8), key] { request.appendBulk(word) }
    let bytes = request.bytes
    guard case .request = parse(bytes.rawSpan) else { preconditionFailure("the key is too long") }
    return body(Command.named(Array(name.utf8).rawSpan)!, arguments(of: bytes.rawSpan))
  }
}

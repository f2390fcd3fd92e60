import CycladesMapReduce
import CycladesReplication
import CycladesClient
import CycladesStore
import FoundationEssentials

/// Copies the keys of a server by SCAN and DUMP, for servers that refuse replication.
///
/// The copy is a file of RESP arrays: `database | name | expiry, or empty | payload | error of
/// DUMP, or empty`.
struct KeyScan {
  private let server: RedisServer
  private let file: TemporaryFile
  /// SCAN may return a key more than once.
  private var seen = KeySet()
  private var hasExpireTime = false

  /// The server buffers the payloads of one batch.
  private static let batchSize = 128

  static func snapshot(of endpoint: RedisEndpoint, _ terminal: Terminal) async throws
    -> SourceSnapshot
  {
    var scan = KeyScan(server: try await RedisServer(endpoint), file: try TemporaryFile())
    let metadata = try await scan.functions()
    // Redis 7 reports the exact expiry time; a TTL is off by the latency of its reply.
    scan.hasExpireTime = (try? await scan.server.ask(["PEXPIRETIME", ""]).get()) != nil
    for database in try await scan.databases() {
      if database > 0 { _ = try await scan.server.require(["SELECT", String(database)]) }
      try await scan.copy(database) { terminal.progress(nil, "scanning, \($0.grouped) keys") }
    }
    return SourceSnapshot(
      name: endpoint.name, file: scan.file.handle, format: .scan(metadata))
  }

  private init(server: RedisServer, file: TemporaryFile) {
    (self.server, self.file) = (server, file)
  }

  /// The function libraries, or that they are left out.
  private func functions() async throws -> RedisDump.Metadata {
    var metadata = RedisDump.Metadata()
    switch try await server.ask(["FUNCTION", "DUMP"]) {
    case .success(let reply):
      metadata.functions = try FunctionLibraries.codes(in: reply.bytes ?? [])
    case .failure(let error):
      if try await mayHaveFunctions() {
        metadata.leftOut = [
          "any function libraries: \(server.name) refused FUNCTION DUMP (\(error))"
        ]
      }
    }
    return metadata
  }

  /// Functions came with Redis 7, whose INFO counts the libraries.
  private func mayHaveFunctions() async throws -> Bool {
    if let count = try await server.info("memory")?["number_of_libraries"] { return count != "0" }
    let version = try await server.info("server")?["redis_version"]
    return version.flatMap { Int($0.prefix { $0 != "." }) } ?? 7 >= 7
  }

  /// The databases that may have keys, in ascending order.
  private func databases() async throws -> [Int] {
    if let fields = try await server.info("keyspace") {
      let used = fields.keys.compactMap { $0.hasPrefix("db") ? Int($0.dropFirst(2)) : nil }
      return Set(used + [0]).sorted()
    }
    var count = 1
    while count <= UInt16.max {
      if case .failure(let error) = try await server.ask(["SELECT", String(count)]) {
        guard error.kind == "NOPERM" else { break }
        throw CommandFailure(
          "\(server.name) refused INFO and SELECT, so its databases are unknown. Allow one of these commands"
        )
      }
      count += 1
    }
    if count > 1 { _ = try await server.require(["SELECT", "0"]) }
    return Array(0..<count)
  }

  private mutating func copy(_ database: Int, progress: (Int) -> Void) async throws {
    var cursor = "0"
    repeat {
      let reply = try await server.ask(["SCAN", cursor, "COUNT", String(Self.batchSize)])
      if case .failure(let error) = reply { throw refusal("SCAN", error) }
      guard let parts = try reply.get().array, parts.count == 2, let next = parts[0].string,
        let names = parts[1].array?.compactMap(\.bytes)
      else { throw CommandFailure("\(server.name) sent a malformed reply to SCAN") }
      cursor = next
      try await copy(names.filter { seen.insert($0, database: database) }, of: database)
      progress(seen.count)
    } while cursor != "0"
  }

  private func copy(_ names: [[UInt8]], of database: Int) async throws {
    if names.isEmpty { return }
    let expiryCommand = hasExpireTime ? "PEXPIRETIME" : "PTTL"
    try await server.send(
      names.flatMap { [[Array("DUMP".utf8), $0], [Array(expiryCommand.utf8), $0]] })
    for name in names {
      let (dump, expiry) = (try await server.reply(), try await server.reply())
      var (payload, problem) = ([UInt8](), "")
      switch dump {
      case .success(let reply):
        // Deleted or expired since SCAN.
        guard let bytes = reply.bytes else { continue }
        payload = bytes
      case .failure(let error):
        guard error.kind == "ERR", !error.description.contains("unknown command") else {
          throw refusal("DUMP", error)
        }
        problem = error.description
      }
      if case .failure(let error) = expiry { throw refusal(expiryCommand, error) }
      guard let time = try expiry.get().integer else {
        throw CommandFailure("\(server.name) sent a malformed reply to \(expiryCommand)")
      }
      if time == -2 { continue }
      let base = hasExpireTime ? 0 : UInt64(Date().timeIntervalSince1970 * 1000)
      let deadline = time < 0 ? "" : String(base + UInt64(time))
      try file.append(
        RequestEncoding.request([
          Array(String(database).utf8), name, Array(deadline.utf8), payload, Array(problem.utf8),
        ]))
    }
  }

  private func refusal(_ command: String, _ error: StoreServerError) -> CommandFailure {
    CommandFailure(
      "\(server.name) refused \(command): \(error). Allow the command for all keys, or export an RDB file and "
        + "import that")
  }
}

extension KeyScan {
  /// Reads the copy back.
  struct Reader: KeyReader {
    private(set) var metadata: RedisDump.Metadata
    private(set) var offset = 0
    private let file: OpenFile
    private let now: UInt64
    private var parser = ReplyParser()
    private var records: ArraySlice<ReplyParser.Item> = []

    init(_ file: OpenFile, metadata: RedisDump.Metadata, now: UInt64) {
      (self.file, self.now) = (file, now)
      self.metadata = metadata
    }

    mutating func next() throws -> RedisDump.Key? {
      while records.isEmpty {
        let bytes = try file.bytes(upTo: 1 << 18)
        if bytes.isEmpty { return nil }
        offset += bytes.count
        records = try parser.take(bytes.rawSpan)[...]
      }
      guard case .reply(let record) = records.removeFirst(), let fields = record.array,
        fields.count == 5, let database = fields[0].integer, let name = fields[1].bytes,
        let payload = fields[3].bytes, let problem = fields[4].string
      else { throw CommandFailure("the temporary file of scanned keys is corrupt") }
      var key = RedisDump.Key(
        name, database: database, deadline: fields[2].string.flatMap { UInt64($0) })
      if problem.isEmpty {
        metadata.leftOut.formUnion(try RedisDump.decode(payload, into: &key, now: now))
      } else {
        key.unsupported = "cannot be dumped (\(problem))"
      }
      return key
    }
  }
}

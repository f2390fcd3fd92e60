import CycladesState

/// A read of stored states, as a call to `ActorAddress.shard`. It waits for no actor's turn, and needs cluster
/// version 9.
///
/// An answer of any size is a `ReadAnswer`. If it is large, the leader holds it for the caller to fetch in parts:
///
/// ```
///   0  bytes  |  1  u64 token  u64 size  |  2, if the leader has no such token
/// ```
enum ReadRequest: Codable {
  /// Gives a `ScanRequest.Page`, and a key and a row for each state.
  case scan(ScanRequest)
  /// Gives the `ActorDetails` of a path, and its row if it has one.
  case actor(ExactString)
  /// Gives an `IndexRequest.Page` of at most so many rows, and a state for each.
  case states(IndexRequest, countMax: Int)
  /// Gives an `IndexRequest.Page` with a count in place of its rows.
  case count(IndexRequest)
  /// Gives `true` once the shard has a leader with a quorum.
  case probe
  /// See `NodeMessage.recount`. Gives `true`.
  case recount(UInt64)
  case part(token: UInt64, offset: Int)

  enum Tag: UInt8 { case bytes, held, gone }

  static let method = "read"

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }
}

/// A `Codable` header and further fields, each after its size.
enum ReadAnswer {
  static func encode(_ header: some Codable & Sendable, _ fields: (inout Reply) -> Void = { _ in })
    throws -> [UInt8]
  {
    let header = try SmallBytes(encoding: header)
    return Reply.bytes {
      $0.append(ReadRequest.Tag.bytes.rawValue)
      $0.append(field: header)
      fields(&$0)
    }
  }

  /// Calls `item` until it has read all fields.
  static func decode<Header: Codable & Sendable>(
    _ bytes: RawSpan, item: (inout ByteReader) throws -> Void
  ) throws -> Header {
    var input = ByteReader(bytes, at: 1)
    let header: Header = try input.smallField().decoded(droppingUnknownFields: true)
    while !input.isAtEnd { try item(&input) }
    return header
  }
}

/// Asks for the next states of a type, which each shard has in the order of their keys.
struct ScanRequest: Codable {
  struct Page: Codable, Sendable {
    /// The shards whose last states it has.
    var finished: [UInt32] = []
    /// The shard of its last state, if that has more.
    var open: UInt32?
    var cursor: UInt64?
  }

  let type: String
  let keyPrefix: String
  /// The last key from the shard that is asked.
  var after: String?
  /// Of the previous page. It saves the leader a search, if that still has it.
  var cursor: UInt64?
  /// Further shards. Those that have the same leader may fill the page.
  var shards: ShardSet?

  /// It blocks.
  ///
  /// - Parameter resumed: A cursor in the first shard.
  /// - Returns: The fields, and the cursor of the shard that is left open.
  func page(
    of states: [(shard: UInt32, state: ActorShard)], resuming resumed: StateCursor?,
    bytesTarget: Int
  ) throws -> (page: Page, fields: [UInt8], rest: StateCursor?) {
    let typePrefix = RowKey.states(ofType: type)
    var (page, fields) = (Page(), Reply())
    func read(_ state: ActorShard, isFirst: Bool) throws -> StateCursor? {
      let suffix = after.map {
        String(decoding: $0.utf8.dropFirst(keyPrefix.utf8.count), as: UTF8.self)
      }
      let cursor =
        try (isFirst ? resumed : nil)
        ?? state.stateCursor(prefix: typePrefix + keyPrefix.utf8, after: isFirst ? suffix : nil)
      while try cursor.nextRow({
        fields.append(sized: $0.extracting(droppingFirst: typePrefix.count))
        fields.append(sized: $1)
      }) {
        if fields.byteCount >= bytesTarget { return cursor }
      }
      return nil
    }
    for (shard, state) in states {
      let (isFirst, start) = (page.finished.isEmpty, fields.byteCount)
      do {
        if let rest = try read(state, isFirst: isFirst) {
          page.open = shard
          return (page, fields.bytes, rest)
        }
      } catch  where !isFirst {
        // A damaged shard fails only its own request.
        return (page, Array(fields.bytes[..<start]), nil)
      }
      page.finished.append(shard)
    }
    return (page, fields.bytes, nil)
  }
}

/// The ID of a stream entry, such as `1700000000000-0`.
public struct StoreStreamID: StoreArgument, Hashable, Comparable, LosslessStringConvertible {
  /// The first part: for a generated ID, the cluster's time in milliseconds since 1970.
  public var milliseconds: UInt64
  /// The second part, which orders the entries of one millisecond.
  public var sequence: UInt64

  /// `0-0`, which is lower than the ID of every entry.
  public static let zero = StoreStreamID(milliseconds: 0)

  /// Makes an ID from its parts.
  public init(milliseconds: UInt64, sequence: UInt64 = 0) {
    self.milliseconds = milliseconds
    self.sequence = sequence
  }

  /// Parses `milliseconds-sequence`; `nil` for anything else.
  public init?(_ description: String) {
    let parts = description.utf8.split(
      separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
    guard parts.count == 2, let milliseconds = UInt64(Substring(parts[0])),
      let sequence = UInt64(Substring(parts[1]))
    else { return nil }
    self.init(milliseconds: milliseconds, sequence: sequence)
  }

  /// The ID as `milliseconds-sequence`.
  public var description: String { "\(milliseconds)-\(sequence)" }

  /// Appends the description.
  public func append(to bytes: inout [UInt8]) { description.append(to: &bytes) }

  /// Compares IDs in the order of a stream.
  public static func < (a: Self, b: Self) -> Bool {
    (a.milliseconds, a.sequence) < (b.milliseconds, b.sequence)
  }
}

/// An entry of a stream.
///
/// Its values are decoded on demand, so one malformed entry does not fail a whole read.
public struct StoreStreamEntry: Sendable {
  /// The key of the stream, with invalid UTF-8 replaced.
  public let stream: String
  /// The ID of the entry.
  public let id: StoreStreamID
  /// The fields in their order, with invalid UTF-8 in names replaced. Empty for an entry that was
  /// deleted while it was pending.
  public let fields: [(name: String, value: [UInt8])]

  /// The value of a field as a string, with invalid UTF-8 replaced; `nil` if there is no such field.
  public subscript(_ field: String) -> String? {
    bytes(of: field).map { String(decoding: $0, as: UTF8.self) }
  }

  /// The value of a field, decoded as ``StoreJSON`` describes; `nil` if there is no such field.
  ///
  /// - Throws: ``StoreClientError`` with code `undecodable` if the value is of another type.
  public func value<Value: Decodable>(_ field: String, as type: Value.Type) throws(StoreClientError)
    -> Value?
  {
    guard let bytes = bytes(of: field) else { return nil }
    return try ReplyReader(.bytes(bytes), to: "entry \(id) of stream", key: stream).value(
      type, of: field)
  }

  private func bytes(of field: String) -> [UInt8]? { fields.first { $0.name == field }?.value }
}

/// An entry that a consumer group has delivered, and that is not yet acknowledged.
public struct StorePendingEntry: Sendable, Hashable {
  /// The ID of the entry.
  public let id: StoreStreamID
  /// The consumer that has it.
  public let consumer: String
  /// The time since its last delivery.
  public let idle: Duration
  /// How often it has been delivered.
  public let deliveries: Int
}

extension ReplyReader {
  func streamID() throws(StoreClientError) -> StoreStreamID { try require(StoreStreamID(name())) }

  /// An array of entries of the stream that is this reader's key.
  func streamEntries() throws(StoreClientError) -> [StoreStreamEntry] {
    let stream = String(decoding: key?.storedBytes ?? [], as: UTF8.self)
    return try elements().map { entry throws(StoreClientError) in
      let (id, fields) = try entry.pair()
      return StoreStreamEntry(
        stream: stream, id: try id.streamID(),
        fields: try (fields.optional?.pairs() ?? []).map { name, value throws(StoreClientError) in
          (try name.name(), try value.bytes())
        })
    }
  }

  /// The entries in a reply to XREAD or XREADGROUP, stream after stream.
  func entriesOfStreams() throws(StoreClientError) -> [StoreStreamEntry] {
    var all: [StoreStreamEntry] = []
    for (stream, entries) in try optional?.pairs() ?? [] {
      all += try entries.of(key: stream.bytes()).streamEntries()
    }
    return all
  }
}

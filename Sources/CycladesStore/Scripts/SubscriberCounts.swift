internal import CycladesStateMachine

/// The cluster's subscribers, as each reactor that sends scripts to this shard knows them. They give
/// the replies of `PUBLISH` and `PUBSUB` in scripts.
///
/// A script may compute any channel name, so it needs all counts. Before a script that may ask for
/// them, its reactor writes those that have changed since its last update:
///
/// ```
///  packed command | code | version | argument: | u64 sender | u8 replaces all | entry ... |
///  entry          | u8 kind | u32 subscribers | u32 name bytes | name |
/// ```
///
/// A shard drops the tables that are no longer updated, and the oldest ones when it has too many
/// names. It then rejects an update that does not replace all, so that the sender starts over.
package struct SubscriberCounts {
  /// The kinds of subscription, each with its own namespace.
  package enum Kind: UInt8, CaseIterable { case channel, pattern, shardChannel }

  package typealias Entry = (kind: Kind, name: [UInt8], count: Int)

  /// The counts of one sender.
  struct Table {
    private var counts: [[[UInt8]: UInt32]] = Kind.allCases.map { _ in [:] }
    fileprivate var updatedAt: UInt64 = 0
    /// The size of its entries.
    private(set) var byteCount = 0

    subscript(kind: Kind) -> [[UInt8]: UInt32] { counts[Int(kind.rawValue)] }

    /// Applies entries up to the reader's end. New names are ignored once the table is full.
    fileprivate mutating func take(_ reader: inout ByteReader) throws(RecordError) {
      while !reader.isAtEnd {
        guard let kind = Kind(rawValue: try reader.integer()) else {
          throw reader.damage(.unknownRecord)
        }
        let count: UInt32 = try reader.integer()
        let name = try reader.sizedBytes()
        let (index, size) = (Int(kind.rawValue), entryBytes + name.count)
        if counts[index].removeValue(forKey: name) != nil { byteCount -= size }
        guard count > 0, byteCount + size <= bytesMax else { continue }
        counts[index][name] = count
        byteCount += size
      }
    }

    /// The names of a kind in byte order.
    func names(_ kind: Kind) -> [[UInt8]] {
      self[kind].keys.sorted { $0.lexicographicallyPrecedes($1) }
    }
  }

  private var tables: [UInt64: Table] = [:]

  /// How long a table outlives its last update, in milliseconds.
  package static let lifetime: UInt64 = 10 * 60 * 1000
  /// The size limit of all entries; they must fit into one part of a snapshot.
  private static let bytesMax = 24 << 20
  /// The size of an entry without its name.
  private static let entryBytes = 9
  private static let updateBytesTarget = 256 << 10

  init() {}

  var isEmpty: Bool { tables.isEmpty }

  subscript(sender: UInt64) -> Table { tables[sender] ?? Table() }

  /// The writes that set counts, in order. Without entries, one only renews the table.
  package static func updates(_ entries: [Entry], from sender: UInt64, replacesAll: Bool)
    -> [[UInt8]]
  {
    var (updates, rest, total) = ([[UInt8]](), entries[...], 0)
    repeat {
      var update = Reply()
      update.append(littleEndian: sender)
      update.append(replacesAll && updates.isEmpty ? 1 : 0)
      while update.byteCount < updateBytesTarget, let entry = rest.popFirst() {
        append(entry, to: &update)
      }
      total += update.byteCount
      updates.append(PackedCommand.pack(code: PackedCommand.subscribersCode, [update.bytes], .v2))
    } while !rest.isEmpty && total < bytesMax
    return updates
  }

  private static func append(_ entry: Entry, to bytes: inout Reply) {
    bytes.append(entry.kind.rawValue)
    bytes.append(littleEndian: UInt32(clamping: entry.count))
    bytes.append(sized: entry.name)
  }

  /// Applies an update; false if it is malformed, or continues a table that is missing.
  mutating func update(_ bytes: RawSpan, at time: UInt64) -> Bool {
    var reader = ByteReader(bytes)
    guard let sender = reader.read(UInt64.self), let replacesAll = reader.read(UInt8.self) else {
      return false
    }
    if replacesAll != 0 { tables[sender] = Table() }
    guard var table = tables.removeValue(forKey: sender), (try? table.take(&reader)) != nil else {
      return false
    }
    table.updatedAt = time
    var total = tables.values.reduce(table.byteCount) { $0 + $1.byteCount }
    for (other, old) in tables.sorted(by: {
      ($0.value.updatedAt, $0.key) < ($1.value.updatedAt, $1.key)
    }) where total > Self.bytesMax || time &- old.updatedAt > Self.lifetime {
      tables[other] = nil
      total -= old.byteCount
    }
    tables[sender] = table
    return true
  }

  /// `| u32 count | count x (u64 sender | u64 updated at | u32 bytes | entry ...) |`
  func encode(into part: inout Reply) {
    part.append(littleEndian: UInt32(tables.count))
    for (sender, table) in tables.sorted(by: { $0.key < $1.key }) {
      part.append(littleEndian: sender)
      part.append(littleEndian: table.updatedAt)
      part.append(littleEndian: UInt32(table.byteCount))
      for kind in Kind.allCases {
        for name in table.names(kind) {
          Self.append((kind, name, Int(table[kind][name] ?? 0)), to: &part)
        }
      }
    }
  }

  init(_ reader: inout ByteReader) throws(RecordError) {
    for _ in 0..<(try reader.integer() as UInt32) {
      var table = Table()
      let sender: UInt64 = try reader.integer()
      table.updatedAt = try reader.integer()
      let byteCount: UInt32 = try reader.integer()
      var entries = ByteReader(try reader.span(byteCount))
      try table.take(&entries)
      tables[sender] = table
    }
  }
}

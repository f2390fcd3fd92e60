internal import CycladesStateMachine

/// Turns downloaded snapshots of shards into one RDB file; ``RedisDump`` has its layout.
///
/// The parts of different shards may alternate. It keeps only the keys that are incomplete.
package struct DumpFileWriter {
  private var shards: [Int: SnapshotKeys] = [:]
  private var writer = DumpWriter()
  private var database: Int?
  private var checksum = RedisChecksum()
  private var byteCount = 0

  /// The RDB version of Redis 7.0, the first with functions.
  private static let leastFormat: UInt16 = 10

  /// - Parameter functions: the source code of each function library.
  /// The auxiliary field of a file that has only some shards. Redis ignores it.
  static let partMark = "cyclades-part"

  package init(functions: [[UInt8]], isPart: Bool = false) {
    writer.bytes = Self.header(Self.leastFormat)
    if isPart {
      writer.bytes.append(0xfa)
      for text in [Self.partMark, "1"].map({ Array($0.utf8) }) {
        writer.append(string: text.rawSpan)
      }
    }
    for code in functions { writer.append(function: code) }
  }

  /// Takes the next part of a shard, and returns the next bytes of the file.
  ///
  /// - Throws: if the part is corrupt, or the shard does not own all of `slots`.
  package mutating func add(
    _ part: [UInt8], of shard: Int, slots: Range<Int>
  ) throws(StoreError) -> [UInt8] {
    let keys = shards[shard] ?? SnapshotKeys()
    shards[shard] = keys
    try keys.restore(part, slots: slots) { name, entry in
      let database = KeyName.database(of: name)
      if database != self.database {
        self.database = database
        writer.bytes.append(0xfe)
        writer.append(length: database)
      }
      if let deadline = entry.deadline {
        writer.bytes.append(0xfc)
        writer.append(littleEndian: deadline)
      }
      writer.append(entry, named: KeyName.own(name))
    }
    return takeBytes()
  }

  /// The last bytes of the file, and the header that replaces its first ones: only now is it known
  /// which RDB version the values need.
  package mutating func finish() -> (header: [UInt8], end: [UInt8]) {
    writer.bytes.append(0xff)
    let end = takeBytes()
    let header = Self.header(max(writer.format, Self.leastFormat))
    // A CRC is linear, so the checksum changes by that of the difference between the two files.
    var difference = RedisChecksum()
    difference.add(zip(header, Self.header(Self.leastFormat)).map { $0 ^ $1 })
    if difference.value != 0 { difference.add(repeatElement(0, count: byteCount - header.count)) }
    writer.append(littleEndian: checksum.value ^ difference.value)
    return (header, end + writer.bytes)
  }

  private static func header(_ format: UInt16) -> [UInt8] { Array("REDIS00\(format)".utf8) }

  private mutating func takeBytes() -> [UInt8] {
    defer { writer.bytes = [] }
    checksum.add(writer.bytes)
    byteCount += writer.bytes.count
    return writer.bytes
  }
}

/// Restores a snapshot into an empty shard, and takes each key out again once it is complete.
private final class SnapshotKeys {
  private var shard = Shard(
    table: Table(seed: 0), valueBytesMax: StoreLimits.largestValueByteCount, isAlone: true)
  private var sessions = ClientSessions()
  private var restorer = SnapshotRestorer()
  private var hasHead = false

  /// Visits the keys in `slots` that the part completes.
  func restore(
    _ part: [UInt8], slots: Range<Int>, _ visit: ([UInt8], borrowing Table.Entry) -> Void
  ) throws(StoreError) {
    do {
      try restorer.take(part.rawSpan, into: &shard, &sessions)
    } catch {
      throw StoreError(.damagedSnapshot, "a shard's snapshot is corrupt: \(error.description)")
    }
    if !hasHead {
      hasHead = true
      guard shard.ownership.isOwner, shard.ownership.end >= slots.upperBound else {
        throw StoreError(.badPlacement, "a shard is being split or merged")
      }
      // Keys come in the order of their hashes. Under the same seed they would share a few buckets.
      shard.table.reseed(to: ~(shard.table.randomSeed ?? 0))
    }
    var names: [[UInt8]] = []
    _ = shard.table.scan(from: 0, count: .max) { name, _ in names.append(name.array) }
    for name in names where name != restorer.openKey {
      if slots.contains(Int(shard.ownership.slot(of: name.rawSpan).rawValue)),
        let entry = shard.table.find(name.rawSpan)
      {
        visit(name, entry)
      }
      _ = shard.table.remove(name.rawSpan)
    }
    while shard.table.sweep() {}
  }
}

internal import CycladesStateMachine

extension PackedCommand {
  /// A query with a policy's number and a byte count, whose reply is an ``EvictionOffer``.
  static let offerCode: UInt16 = 315
  /// `u64 floor, u64 version...` and then the keys. Evicts those that still have their version,
  /// while the shard's table has more bytes than the floor.
  static let evictUnchangedCode: UInt16 = 316
}

/// The keys that the leader of a shard would evict first.
///
/// ```
/// | 'E' | u32 cluster version | u64 table bytes | u64 stored bytes | u64 evictable |
/// | u64 bytes | u64 version | f64 coldness | u32 size | key | ...
/// ```
package struct EvictionOffer {
  package struct Victim {
    package let key: [UInt8]
    let version: UInt64
    package let byteCount: Int
    /// Positive, and comparable between shards; the highest goes first.
    package let coldness: Double
  }

  let clusterVersion: ClusterVersion
  let tableBytes: Int
  /// See `StoreShard.storedBytes`.
  package let storedBytes: Int
  package let evictableCount: Int
  /// The coldest first.
  package internal(set) var victims: [Victim] = []

  private static let marker = UInt8(ascii: "E")

  /// The query for about so many bytes of victims.
  package static func query(_ byteCount: Int, _ policy: MemoryPolicy) -> [UInt8] {
    let words = [Int(policy.number), byteCount].map { Array(String($0).utf8) }
    return PackedCommand.pack(code: PackedCommand.offerCode, words, .v2)
  }

  /// The write that evicts the first victims. Its reply is the number of keys removed.
  package func eviction(ofFirst count: Int) -> [UInt8] {
    let chosen = victims.prefix(count)
    let keys = chosen.map(\.key)
    var conditions = Reply()
    conditions.append(littleEndian: UInt64(clamping: tableBytes - byteCount(ofFirst: count)))
    for victim in chosen { conditions.append(littleEndian: victim.version) }
    return PackedCommand.pack(
      code: PackedCommand.evictUnchangedCode, [conditions.bytes] + keys, .v2)
  }

  package func byteCount(ofFirst count: Int) -> Int {
    victims.prefix(count).reduce(0) { $0 + $1.byteCount }
  }

  func encode(into reply: inout Reply) {
    reply.append(Self.marker)
    reply.append(littleEndian: clusterVersion.rawValue)
    for number in [tableBytes, storedBytes, evictableCount] { reply.append(littleEndian: number) }
    for victim in victims {
      reply.append(littleEndian: victim.byteCount)
      reply.append(littleEndian: victim.version)
      reply.append(littleEndian: victim.coldness.bitPattern)
      reply.append(littleEndian: UInt32(victim.key.count))
      reply.append(contentsOf: victim.key)
    }
  }
}

extension EvictionOffer {
  /// `nil` for an error.
  package init?(decoding bytes: [UInt8]) {
    var reader = ByteReader(bytes.rawSpan)
    guard reader.read(UInt8.self) == Self.marker, let version = reader.read(UInt32.self),
      let table = reader.read(Int.self), let stored = reader.read(Int.self),
      let evictable = reader.read(Int.self)
    else { return nil }
    self.init(
      clusterVersion: ClusterVersion(rawValue: version), tableBytes: table, storedBytes: stored,
      evictableCount: evictable)
    while !reader.isAtEnd {
      guard let byteCount = reader.read(Int.self), let version = reader.read(UInt64.self),
        let coldness = reader.read(UInt64.self).map(Double.init(bitPattern:)),
        let size = reader.read(UInt32.self), let key = reader.read(byteCount: Int(size))
      else { return nil }
      victims.append(Victim(key: key, version: version, byteCount: byteCount, coldness: coldness))
    }
  }
}

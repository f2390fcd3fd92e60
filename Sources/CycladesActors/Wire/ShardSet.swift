/// Some shards, as a bitmap.
struct ShardSet: Codable, Sendable, Equatable {
  private var bits: [UInt8] = []

  init(_ shards: some Sequence<UInt32>) {
    for shard in shards {
      while bits.count <= shard / 8 { bits.append(0) }
      bits[Int(shard / 8)] |= 1 << (shard % 8)
    }
  }

  func contains(_ shard: UInt32) -> Bool {
    shard / 8 < bits.count && bits[Int(shard / 8)] >> (shard % 8) & 1 == 1
  }

  /// In ascending order. A cluster has at most 1,024.
  var shards: [UInt32] { (0..<UInt32(8 * min(bits.count, 128))).filter(contains) }

  init(from decoder: any Decoder) throws {
    bits = try decoder.singleValueContainer().decode([UInt8].self)
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(bits)
  }
}

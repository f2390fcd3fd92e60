import CycladesPaxos
import CycladesReplication
import CycladesState

/// The first part of a `ShardGroup`'s snapshot. The parts of its shards' snapshots follow, each after a
/// `ShardPrefix`.
struct GroupSnapshotHeader {
  var appVersion: Int
  var groupCount: Int
  var shards: [UInt32]
  var forks: [Fork]

  /// "CYSG".
  private static let marker: UInt32 = 0x4753_5943
  private static let format: UInt32 = 1

  var encoded: [UInt8] {
    Reply.bytes { output in
      for number in [Self.marker, Self.format, UInt32(appVersion), UInt32(groupCount)] {
        output.append(littleEndian: number)
      }
      output.append(list: shards) { $1.append(littleEndian: $0) }
      output.append(list: forks) {
        $1.append(littleEndian: $0.group)
        $1.append(littleEndian: $0.slot)
        $1.append(littleEndian: $0.logTime)
        $1.append(members: $0.founders)
      }
    }
  }
}

extension GroupSnapshotHeader {
  init(_ part: RawSpan) throws(StateCodingError) {
    var input = ByteReader(part)
    guard input.read() == Self.marker else {
      throw StateCodingError("it is not a snapshot of a group of shards")
    }
    let format: UInt32 = try input.number()
    guard format == Self.format else {
      throw StateCodingError("it has the format version \(format); upgrade Cyclades")
    }
    self.init(
      appVersion: Int(try input.number(UInt32.self)),
      groupCount: Int(try input.number(UInt32.self)),
      shards: [], forks: [])
    for _ in try input.listIndices() { shards.append(try input.number()) }
    for _ in try input.listIndices() {
      forks.append(
        try Fork(
          group: input.number(), slot: input.number(), logTime: input.number(),
          founders: input.members()))
    }
  }
}

/// Copies of a group's shards, which are encoded one after the other.
struct GroupSnapshot: DetachedSnapshot {
  private let header: GroupSnapshotHeader
  /// The last is the next that `next` reads.
  private var shards: [(id: UInt32, source: any DetachedSnapshot)]
  private var hasBegun = false

  /// - Parameter shards: Those of the header.
  init(_ header: GroupSnapshotHeader, shards: [any DetachedSnapshot]) {
    self.header = header
    self.shards = zip(header.shards, shards).reversed().map { ($0, $1) }
  }

  func forEachPart(byteCountTarget: Int, _ body: ([UInt8]) throws -> Void) throws {
    try body(header.encoded)
    for (id, source) in shards.reversed() {
      let prefix = Reply.bytes { ShardPrefix.append(id, to: &$0) }
      try source.forEachPart(byteCountTarget: byteCountTarget) { try body(prefix + $0) }
    }
  }

  mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    guard exchange(&hasBegun, with: true) else {
      part.append(contentsOf: header.encoded)
      return true
    }
    let start = part.byteCount
    while let last = shards.indices.last {
      ShardPrefix.append(shards[last].id, to: &part)
      if shards[last].source.next(into: &part, byteCountTarget: byteCountTarget) { return true }
      part.keepFirst(start)
      shards.removeLast()
    }
    return false
  }
}

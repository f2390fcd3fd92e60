import CycladesPaxos
import CycladesState

/// The commands of a `ShardGroup` itself. Their bytes are stored in logs.
enum GroupCommand {
  /// Gives half of the shards to a new group.
  case fork(UInt32, founders: [Member])
  /// Drops the shards of a group that has a quorum.
  case release(UInt32)

  var encoded: [UInt8] {
    Reply.bytes { output in
      switch self {
      case .fork(let group, let founders):
        output.append(UInt8(1))
        output.append(littleEndian: group)
        output.append(members: founders)
      case .release(let group):
        output.append(UInt8(2))
        output.append(littleEndian: group)
      }
    }
  }

  init(decoding bytes: RawSpan) throws(StateCodingError) {
    var input = ByteReader(bytes)
    switch try input.number(UInt8.self) {
    case 1: self = try .fork(input.number(), founders: input.members())
    case 2: self = try .release(input.number())
    case let kind: throw StateCodingError("the kind \(kind) is unknown")
    }
  }
}

/// What precedes a command or query for one shard of a `ShardGroup`: a marker, and the shard in 16 bits.
enum ShardPrefix {
  static let byteCount = 3
  /// Alone, it is also the reply of a group that does not hold the shard.
  static let marker: UInt8 = 0xD5

  @inline(__always) static func append(_ shard: UInt32, to output: inout Reply) {
    output.append(marker)
    output.append(littleEndian: UInt16(truncatingIfNeeded: shard))
  }

  /// `nil` if the bytes are for the group itself.
  @inline(__always) static func shard(in bytes: RawSpan) -> Int? {
    guard bytes.littleEndianInteger(as: UInt8.self) == marker else { return nil }
    return bytes.littleEndianInteger(at: 1, as: UInt16.self).map { Int($0) }
  }

  @inline(__always) static func isRefusal(_ reply: RawSpan) -> Bool {
    reply.byteCount == 1 && reply.littleEndianInteger(as: UInt8.self) == marker
  }
}

extension Reply {
  mutating func append(members: [Member]) {
    append(list: members) {
      $1.append(littleEndian: $0.id.rawValue)
      $1.append(littleEndian: $0.incarnation)
      $1.append($0.kind.rawValue)
    }
  }
}

extension ByteReader {
  mutating func members() throws(StateCodingError) -> [Member] {
    var members: [Member] = []
    for _ in try listIndices() {
      let (id, incarnation): (UInt32, UInt64) = (try number(), try number())
      guard let kind = Member.Kind(rawValue: try number()) else {
        throw StateCodingError("a member has an unknown kind")
      }
      members.append(Member(id: NodeID(id), incarnation: incarnation, kind: kind))
    }
    return members
  }
}

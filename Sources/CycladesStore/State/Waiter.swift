internal import CycladesStateMachine

/// A blocked client in the queues of a shard.
final class Waiter {
  /// What a waiter consumes. Those that differ in it do not compete, and queue separately.
  enum Resource: Hashable {
    case list
    case sortedSet
    /// The entries of a stream that were not yet delivered to a consumer group.
    case stream(group: [UInt8])
  }

  let origin: WaitOrigin
  let id: UInt64
  /// Distinct, in the order of the command.
  let keys: [[UInt8]]
  let resource: Resource
  /// How many elements it takes at most.
  let demand: Int
  /// Its place in the order of arrival. A newcomer comes after all others.
  var ticket = UInt64.max
  var attemptCount: UInt64 = 0
  /// The index of the key that the leader has reserved for its next attempt. It is not replicated.
  var grantedKey: Int?

  /// The estimated memory for a waiter, and for each of its keys.
  private static let overhead = 128

  /// The waiter of an attempt; `nil` if its command consumes nothing.
  init?(_ request: WaitRequest, _ command: Command, _ arguments: borrowing Arguments) {
    var (keys, seen) = ([[UInt8]](), Set<HashedKey>(minimumCapacity: arguments.count))
    var keysEnd = 0
    for position in command.keyPositions(ofPacked: arguments) {
      let key = arguments[position].array
      if seen.insert(HashedKey(key)).inserted { keys.append(key) }
      keysEnd = position + 1
    }
    guard !keys.isEmpty else { return nil }
    var count: Int64? = 1
    switch command.name {
    case "blmove", "brpoplpush": keys = [keys[0]]
    case "blpop", "brpop", "bzpopmin", "bzpopmax": break
    case "blmpop", "bzmpop":
      // After the keys come the side, and COUNT with its value.
      if arguments.count == keysEnd + 3 { count = arguments.integer(keysEnd + 2) }
    case "xreadgroup": count = nil
    default: return nil
    }
    if command.group == .stream {
      var (group, index) = ([UInt8](), 0)
      while index + 2 < arguments.count, !arguments.equals(index, "STREAMS") {
        if arguments.equals(index, "COUNT") { count = arguments.integer(index + 1) }
        let isGroup = arguments.equals(index, "GROUP")
        if isGroup { group = arguments[index + 1].array }
        index += isGroup ? 3 : 1
      }
      resource = .stream(group: group)
    } else {
      resource = command.group == .list ? .list : .sortedSet
    }
    origin = request.origin
    id = request.waiter
    self.keys = keys
    demand = Int(count.flatMap { $0 > 0 ? UInt32(clamping: $0) : nil } ?? .max)
    if request.number > 0 { ticket = request.number }
  }

  var readsStreams: Bool { resource != .list && resource != .sortedSet }

  var byteCount: Int {
    let group = if case .stream(let group) = resource { group.count } else { 0 }
    return keys.reduce(Self.overhead + group) { $0 + $1.count + Self.overhead }
  }

  /// The order of service. Tickets from different shards, after a split, may be equal.
  func precedes(_ other: Waiter) -> Bool {
    (ticket, origin.node, origin.reactor, id)
      < (other.ticket, other.origin.node, other.origin.reactor, other.id)
  }

  // MARK: - Snapshots

  /// ```
  /// | u64 id | u64 ticket | u64 attempts | u32 demand | u8 resource | u32 bytes | group |
  /// | u32 count | count x | u32 bytes | key |
  /// ```
  func encode(into part: inout Reply) {
    for number in [id, ticket, attemptCount] { part.append(littleEndian: number) }
    part.append(littleEndian: UInt32(demand))
    let (tag, group): (UInt8, [UInt8]) =
      switch resource {
      case .list: (0, [])
      case .sortedSet: (1, [])
      case .stream(let group): (2, group)
      }
    part.append(tag)
    part.append(sized: group)
    part.append(littleEndian: UInt32(keys.count))
    for key in keys { part.append(sized: key) }
  }

  init(_ reader: inout ByteReader, of origin: WaitOrigin) throws(RecordError) {
    self.origin = origin
    id = try reader.integer()
    ticket = try reader.integer()
    attemptCount = try reader.integer()
    demand = Int(try reader.integer() as UInt32)
    let tag: UInt8 = try reader.integer()
    let group = try reader.sizedBytes()
    resource = tag == 0 ? .list : tag == 1 ? .sortedSet : .stream(group: group)
    let count: UInt32 = try reader.integer()
    var keys: [[UInt8]] = []
    for _ in 0..<count { keys.append(try reader.sizedBytes()) }
    self.keys = keys
    guard tag <= 2, demand > 0, Set(keys).count == keys.count else {
      throw reader.damage(.invalidWaiter)
    }
  }
}

extension Reply {
  /// Appends `| u32 count | bytes |`.
  mutating func append(sized bytes: [UInt8]) {
    append(littleEndian: UInt32(bytes.count))
    append(contentsOf: bytes)
  }
}

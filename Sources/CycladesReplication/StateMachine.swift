/// What a group replicates: a deterministic function from decided commands to state and replies.
///
/// Every replica of a group applies the same commands in the same slot order, so `apply` must depend
/// on nothing but the state, the command and the context: no clock, no random source, no iteration
/// over unordered collections. Time is an input (`ApplyContext.time`).
///
/// Replies must be the same bytes on all replicas: they are compared, and who differs from a quorum
/// is begun anew. A `JSONEncoder` needs `.sortedKeys` for that, or the keys are in any order.
///
/// All calls come from the thread of the reactor that owns the group, one at a time.
public protocol StateMachine {
  /// Applies one decided command and appends its reply.
  ///
  /// Called exactly once per command and replica, in slot order. A malformed command must be
  /// answered, not trapped on: it is already decided.
  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply)

  /// Answers a query against the applied state, without changing it.
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply)

  /// The earliest log time, in milliseconds since 1970, at which the state changes by itself.
  ///
  /// When the leader's clock has passed it, the leader logs an entry that advances log time before
  /// it answers any further read, so that what expires does so at one agreed point. `nil` when
  /// nothing is due. (The store's shards say which reads that matters to.)
  var nextDeadline: UInt64? { get }

  /// Advances the state to a log time, before the commands of an entry are applied.
  mutating func advance(to time: UInt64)

  /// The log time, in milliseconds since 1970, that the state has come to elsewhere; 0, the default, for none.
  ///
  /// For a state of which a part comes from another group, whose log may be ahead: the leader has log time
  /// go on from there, so that what is to end does so in time.
  var timeElsewhere: UInt64 { get }

  /// A digest of the state: equal on all replicas that applied the same entries, however they came
  /// by their state; `nil` when there is none.
  ///
  /// Asked for after every entry, so it must not take long. With it, a state that went wrong by itself
  /// is found out; without it, only one that replied differently. See ``Replica`` for what follows.
  var stateDigest: UInt64? { get }

  /// The state as it is now, to be read out in parts while further commands are applied.
  ///
  /// Taken when the log has grown enough to be cut. Must not take long: a value type returns a copy
  /// of itself. The host reads one snapshot of a machine at a time.
  func snapshot() -> any SnapshotSource

  /// About how many bytes a snapshot would have now; `nil`, the default, for as many as the last one.
  ///
  /// For so much there has to be room on the disk, since the last one goes only when the next is there.
  var snapshotByteCount: Int? { get }

  /// Adds the next part of a snapshot to a machine that was just made.
  ///
  /// Parts come in the order and in the cuts in which `SnapshotSource.next` gave them out; after the
  /// last, the state equals the one that was read out. Throws when a part makes no sense: its
  /// checksum was right, so the machine that wrote it was of another kind or version.
  mutating func restore(_ part: RawSpan) throws

  /// Frees a part of a state that nobody needs any more; true while there is more of it.
  ///
  /// A machine that a snapshot has replaced, or whose group this node has left, gets this call once a turn
  /// until it returns false, and no other: to free a large state at once would hold up all groups of the
  /// reactor. Each call should take well below a millisecond.
  mutating func dismantle() -> Bool
}

extension StateMachine {
  /// A machine without time-driven changes has no deadline.
  public var nextDeadline: UInt64? { nil }

  /// What began in this group knows no other time.
  public var timeElsewhere: UInt64 { 0 }

  /// Replies alone tell whether the machine does what others do.
  public var stateDigest: UInt64? { nil }

  /// What changes little needs no other measure.
  public var snapshotByteCount: Int? { nil }

  /// A machine without time-driven changes ignores time.
  public mutating func advance(to time: UInt64) {}

  /// A machine of moderate size is freed as a whole.
  public mutating func dismantle() -> Bool { false }
}

/// A machine that can have what a batch of commands or queries will touch brought into the cache.
package protocol WarmingMachine: AnyObject {
  /// Told what comes next, `{ u32 size, bytes }` each. Changes nothing that anybody could tell.
  func warm(_ commands: RawSpan)
}

/// A machine that knows which queries its deadlines matter to.
package protocol TimedMachine: AnyObject {
  /// Whether the answer to a query may depend on something that ends by `time` and is still there.
  func isDue(_ query: RawSpan, by time: UInt64) -> Bool
}

/// A machine that frees what commands removed by and by, as further ones come.
package protocol SweepingMachine: AnyObject {
  /// Frees a part of it, in well below a millisecond; true while there is more. Changes nothing that anybody could
  /// tell.
  func sweep() -> Bool
}

/// A machine that has one snapshot at a time, and lets others than the host read one.
package protocol LendingMachine: AnyObject {
  /// Whether the next snapshot would end one that somebody else is reading.
  var isLent: Bool { get }
}

/// A machine that needs a random number on which all replicas agree, and that nobody else knows.
package protocol SeededMachine: AnyObject {
  /// Told the number before the first command, on every replica that does not begin with a snapshot, which has
  /// to bring it. Logs that were begun by versions before this one have none.
  func begin(seed: UInt64)
}

/// A machine whose replicas refuse alike what would make its state too large: with each entry goes how large the
/// leader has memory for.
package protocol BoundedMachine: AnyObject {
  /// What the state may come to where this replica leads, in bytes; 0 is without a bound.
  var stateBytesMax: UInt64 { get }
}

/// Where and when, in log terms, a command is applied or a query is answered.
public struct ApplyContext: Sendable {
  /// The group whose log decided the command.
  public var group: UInt32
  /// The slot of the entry that holds the command; for a query, the last applied slot.
  public var slot: UInt64
  /// Log time in milliseconds since 1970: assigned by the leader, never decreasing within a group.
  /// For a query, the leader's clock when it is ahead; nothing that matters to it is due between the two.
  public var time: UInt64
  /// What the state may come to, as the entry says; see `BoundedMachine`.
  package var stateBytesMax: UInt64 = 0

  /// Makes a context; the replication layer does, and tests of state machines.
  public init(group: UInt32, slot: UInt64, time: UInt64) {
    self.group = group
    self.slot = slot
    self.time = time
  }
}

/// A growable byte buffer for replies, reused from one command to the next.
public struct Reply {
  /// The bytes appended so far.
  public private(set) var bytes: [UInt8] = []
  private var byteCountMax = Int.max
  /// What each element of an array counts for beside its bytes, within that limit.
  private var elementBytes = 0
  /// Whether something was left out, for it would have been too much; see `limitNext`.
  package private(set) var isOverfull = false

  /// Makes an empty reply.
  public init() {}

  /// The number of bytes appended so far.
  public var byteCount: Int { bytes.count }

  /// Appends one byte.
  public mutating func append(_ byte: UInt8) { bytes.append(byte) }

  /// Appends the bytes of a span.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public mutating func append(_ span: RawSpan) {
    guard hasRoom(for: span.byteCount) else { return }
    unsafe span.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
  }

  /// Appends the bytes of an array.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public mutating func append(contentsOf new: [UInt8]) { append(new.rawSpan) }

  /// Appends a sequence of bytes; a span or an array costs a fraction of it.
  public mutating func append(contentsOf new: some Sequence<UInt8>) {
    guard hasRoom(for: new.underestimatedCount) else { return }
    bytes.append(contentsOf: new)
  }

  /// Appends a literal, without its terminator.
  public mutating func append(_ literal: StaticString) {
    unsafe bytes.append(
      contentsOf: UnsafeBufferPointer(start: literal.utf8Start, count: literal.utf8CodeUnitCount))
  }

  /// Appends an integer as little-endian bytes.
  public mutating func append<T: FixedWidthInteger>(littleEndian value: T) {
    var value = value.littleEndian
    unsafe Swift.withUnsafeBytes(of: &value) { unsafe bytes.append(contentsOf: $0) }
  }

  /// Whether so much more fits into what `limitNext` allows; when not, that counts as left out.
  package mutating func hasRoom(for byteCount: Int) -> Bool {
    if byteCount <= byteCountMax - bytes.count { return true }
    isOverfull = true
    return false
  }

  /// Lets what is appended next have about so many bytes at the most, unless such a limit holds already.
  ///
  /// Returns where that begins, for `endLimit`.
  package mutating func limitNext(_ byteCount: Int, elementBytes: Int = 0) -> Int? {
    guard byteCountMax == .max else { return nil }
    byteCountMax = bytes.count + byteCount
    self.elementBytes = elementBytes
    return bytes.count
  }

  /// Told how many elements an array is going to have, which may take room beside their bytes.
  package mutating func begin(elements count: Int) {
    guard elementBytes > 0, count > 0 else { return }
    if count > (byteCountMax - bytes.count) / elementBytes {
      isOverfull = true
    } else {
      byteCountMax -= count * elementBytes
    }
  }

  /// Ends a limit; true when there was more, of which nothing is left then.
  package mutating func endLimit(_ start: Int?) -> Bool {
    guard let start else { return false }
    defer { (byteCountMax, elementBytes, isOverfull) = (.max, 0, false) }
    if isOverfull { bytes.removeLast(bytes.count - start) }
    return isOverfull
  }

  /// An empty reply that is to become a part of this one, and may have as much as this one still may, less a
  /// few bytes for what says how long the part is.
  package var fragment: Reply {
    var fragment = Reply()
    if byteCountMax < .max { fragment.byteCountMax = max(0, byteCountMax - bytes.count - 32) }
    fragment.elementBytes = elementBytes
    return fragment
  }

  /// Appends the next of several parts, behind `count` others. One that has no room is left out whole, and does
  /// not count as left out when others stand: who asks again gets it. False when it was left out.
  package mutating func appendPart(after count: Int, _ body: (inout Reply) -> Void) -> Bool {
    let (start, wasOverfull) = (bytes.count, isOverfull)
    body(&self)
    guard isOverfull else { return true }
    bytes.removeLast(bytes.count - start)
    isOverfull = wasOverfull || count == 0
    return false
  }

  /// Appends a fragment; what was left out of it counts as left out of this one.
  package mutating func append(_ fragment: Reply) {
    isOverfull = isOverfull || fragment.isOverfull
    append(contentsOf: fragment.bytes)
  }

  /// Overwrites four bytes with a little-endian count: the size of what was appended behind them.
  mutating func patch(at position: Int, _ value: UInt32) {
    unsafe bytes.withUnsafeMutableBytes {
      unsafe $0.storeBytes(of: value.littleEndian, toByteOffset: position, as: UInt32.self)
    }
  }

  /// Forgets the bytes and keeps the memory, unless that is much.
  public mutating func removeAll() {
    bytes.removeAll(keepingCapacity: bytes.capacity <= Self.keptBytesMax)
  }

  private static let keptBytesMax = 4 << 20
}

/// A position in the log of a group. Slots start at 1; zero stands for "before the first".
public typealias Slot = UInt64

/// A 128-bit checksum of a value.
public struct Checksum: Hashable, Sendable, CustomStringConvertible {
  /// The low half.
  public var low: UInt64
  /// The high half.
  public var high: UInt64

  /// Makes a checksum from its halves.
  @inlinable public init(low: UInt64, high: UInt64) {
    self.low = low
    self.high = high
  }

  /// The checksum in hexadecimal.
  public var description: String {
    String(high, radix: 16) + "." + String(low, radix: 16)
  }
}

/// A value that a group decides on. Opaque to the protocol, which only moves references.
///
/// The shell's subclass holds the entry's bytes, and the simulator's holds a command. The protocol
/// treats a payload as immutable, and keeps it on the core's thread.
open class Payload {
  /// The size of the value in bytes, which counts against `Configuration.windowBytes`.
  @safe @exclusivity(unchecked) public private(set) final var byteCount: Int
  /// Identifies the value to an observer. The protocol does not use it.
  @safe @exclusivity(unchecked) public private(set) final var checksum: Checksum
  /// Whether the value is a no-op, which only fills a slot.
  public final let isNoop: Bool
  /// The new membership, if the value is a membership change.
  public final let membership: Membership?

  /// Makes a payload.
  public init(
    byteCount: Int, checksum: Checksum, isNoop: Bool, membership: Membership? = nil
  ) {
    precondition(byteCount >= 0)
    self.byteCount = byteCount
    self.checksum = checksum
    self.isNoop = isNoop
    self.membership = membership
  }

  /// Lets the object stand for another value. Nothing else may refer to it, so no access overlaps.
  package final func reuse(byteCount: Int, checksum: Checksum) {
    self.byteCount = byteCount
    self.checksum = checksum
  }
}

/// A log entry: the unit that is sent, stored and applied.
///
/// On all replicas, the same slot and ballot mean the same entry.
public struct Entry {
  /// The position in the log, from 1.
  public var slot: Slot
  /// The ballot the value was proposed in.
  public var ballot: Ballot
  /// The proposer's commit index at the time of the proposal.
  ///
  /// It is stored with the entry, so the largest one in a log is a lower bound of what was decided
  /// when the node stopped.
  public var commit: Slot
  /// The value.
  public var payload: Payload

  /// Makes an entry.
  public init(slot: Slot, ballot: Ballot, commit: Slot, payload: Payload) {
    self.slot = slot
    self.ballot = ballot
    self.commit = commit
    self.payload = payload
  }
}

/// One replica of a group.
public struct Member: Hashable, Sendable, CustomStringConvertible {
  /// The part that a member plays in its group. The raw values are stored in logs.
  public enum Kind: UInt8, Sendable, Hashable, CaseIterable {
    /// Votes, and may lead.
    case voter = 1
    /// Receives all entries but does not vote. The leader promotes it to voter once it has caught
    /// up.
    case learner = 2
    /// Receives all entries and never votes.
    case observer = 3
    /// Votes but never leads, so its shell need not keep the state.
    case witness = 4

    /// Whether promises and acceptances of such a member count.
    public var votes: Bool { self == .voter || self == .witness }
  }

  /// The node.
  public var id: NodeID
  /// The ID of the disk that the node had when it became a member; zero while unknown.
  ///
  /// A node that returns with an empty disk has forgotten its promises. It counts as a different
  /// member, and has no vote until a membership change gives it one.
  public var incarnation: UInt64
  /// The part that the member plays.
  public var kind: Kind

  /// Makes a member.
  public init(id: NodeID, incarnation: UInt64 = 0, kind: Kind = .voter) {
    self.id = id
    self.incarnation = incarnation
    self.kind = kind
  }

  /// Whether a node with this incarnation is this member.
  func matches(_ node: NodeID, _ incarnation: UInt64) -> Bool {
    id == node && (self.incarnation == 0 || self.incarnation == incarnation)
  }

  /// The node ID, followed by the kind unless it is a voter, as in `3 learner`.
  public var description: String { kind == .voter ? "\(id)" : "\(id) \(kind)" }
}

/// The members of a group, as decided in its log.
///
/// A membership decided in slot *s* applies to the slots from *s + window* on. Nothing can have
/// been proposed in those slots yet, because a leader proposes at most a window beyond the last
/// decided slot. (Lamport's alpha, in "Reconfiguring a State Machine".)
public struct Membership: Hashable, Sendable, CustomStringConvertible {
  /// The version: the number of changes that led to this membership.
  public var number: UInt32
  /// All members, in order of preference for leadership. The first has the shortest election
  /// timeout.
  public var members: [Member]
  /// How many voters must accept a value to decide it; nil for a majority.
  ///
  /// The election quorum is then just large enough to intersect every such quorum. With two of
  /// five, for example, a write waits for one other node, but an election needs four. (Howard,
  /// Malkhi and Spiegelman, "Flexible Paxos".)
  public var acceptances: Int?

  /// Makes a membership.
  public init(number: UInt32, members: [Member], acceptances: Int? = nil) {
    self.number = number
    self.members = members
    self.acceptances = acceptances
  }

  /// The largest number of members.
  public static let limit = 32

  /// The number of members that vote.
  private var voterCount: Int { members.count { $0.kind.votes } }
  /// How many voters must accept a value to decide it.
  public var decisionQuorum: Int { acceptances ?? voterCount / 2 + 1 }
  /// How many voters must promise a ballot. Every such quorum intersects every decision quorum.
  public var electionQuorum: Int {
    acceptances.map { voterCount + 1 - $0 } ?? voterCount / 2 + 1
  }
  /// How many voters suffice for both elections and decisions. Any two such quorums intersect.
  public var quorum: Int { max(decisionQuorum, electionQuorum) }

  /// Why the membership is invalid; nil if it is valid.
  var validationError: String? {
    if members.count > Membership.limit {
      return "a group can have at most \(Membership.limit) members, not \(members.count)"
    }
    if !members.contains(where: { $0.kind == .voter }) {
      return "the membership has no voter that could lead; add one"
    }
    if let acceptances, !(1...voterCount).contains(acceptances) {
      return
        "acceptances is \(acceptances), but must be between 1 "
        + "and the number of voters, \(voterCount)"
    }
    for (rank, member) in members.enumerated() {
      if member.id.rawValue == 0 { return "node ID 0 is reserved; use IDs from 1" }
      if members[..<rank].contains(where: { $0.id == member.id }) {
        return "node \(member.id) is listed twice in the membership"
      }
    }
    return nil
  }

  /// The number and the members, as in `#2: 1 3 4 learner`.
  public var description: String {
    "#\(number): " + members.map(\.description).joined(separator: " ")
      + (acceptances.map { ", \($0) decide" } ?? "")
  }
}

/// The membership in force after some slot, and the pending one, if any.
///
/// The schedule is replicated state: snapshots store it beside the state machine and the sessions.
public struct MembershipSchedule: Hashable, Sendable {
  /// The membership that applies to the next slot.
  public var current: Membership
  /// The membership that is decided and applies from `nextFrom` on.
  public var next: Membership?
  /// The first slot of the next membership; zero when there is none.
  public var nextFrom: Slot

  /// Makes a schedule.
  public init(current: Membership, next: Membership? = nil, nextFrom: Slot = 0) {
    self.current = current
    self.next = next
    self.nextFrom = next == nil ? 0 : nextFrom
  }

  /// The newest membership that is decided.
  public var newest: Membership { next ?? current }

  /// Whether the current or the next membership has a node, as a member that meets a condition.
  @inlinable package func has(_ node: NodeID, where condition: (Member) -> Bool = { _ in true })
    -> Bool
  {
    current.members.contains { $0.id == node && condition($0) }
      || next?.members.contains { $0.id == node && condition($0) } == true
  }

  /// Records a membership that was decided in a slot. Returns false if it is stale or invalid.
  ///
  /// The rule is deterministic, so of two concurrent changes every replica takes the first.
  package mutating func decide(_ membership: Membership, in slot: Slot, window: Int) -> Bool {
    guard next == nil, membership.number == current.number + 1, membership.validationError == nil
    else { return false }
    next = membership
    nextFrom = slot + Slot(window)
    return true
  }

  /// Puts the next membership in force if it applies to the slot after `slot`; returns whether it
  /// did.
  package mutating func advance(behind slot: Slot) -> Bool {
    guard let next, slot + 1 >= nextFrom else { return false }
    self = MembershipSchedule(current: next)
    return true
  }
}

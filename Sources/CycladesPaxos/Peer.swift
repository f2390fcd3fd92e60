/// The progress and votes of one member, as tracked by a leader or a candidate.
struct Peer {
  /// The member, as listed in the newest membership.
  var member: Member
  /// Whether it votes in the current membership, and in the next one.
  var votesNow = false
  var votesNext = false

  /// Whether it granted the pre-vote, or promised the ballot.
  var hasVoted = false
  /// The range that contains the slots its promise could not report, because they are damaged on
  /// its disk.
  var unknown: ClosedRange<Slot>?

  /// Its match index: every slot up to this one is durable there, and accepted or decided.
  var match: Slot = 0
  /// The last slot sent to it in an `accept`. It is fully pipelined when this is the leader's last
  /// slot.
  var sent: Slot = 0
  /// The bytes of the entries sent to it since its last reply.
  var unansweredBytes = 0
  /// The first slot of the last retransmission, and the newest heartbeat round at that time.
  var resent: (from: Slot, round: UInt64) = (0, 0)
  /// Whether decisions are expected without it; see `Paxos+Thrift.swift`.
  var isSpared = false
  /// The newest heartbeat round that it acknowledged.
  var ackedRound: UInt64 = 0
  var heardAt: UInt64 = 0
  /// The last audit it replied to, and whether its state differed from the leader's.
  var audited: (slot: Slot, differs: Bool) = (0, false)
  /// The first slot after which it was outvoted since its state last matched the leader's.
  var divergedAt: Slot?
  /// The earliest time at which it may be offered another snapshot.
  var snapshotAt: UInt64 = 0
  /// Since when it has kept up with the leader; nil while it does not.
  var keepsUpSince: UInt64?
  /// The current catch-up round: the commit index to reach, and when the round began.
  var catchUpRound: (goal: Slot, since: UInt64)?
  /// The first incarnation that the node reported; zero if it reported none.
  var seenIncarnation: UInt64 = 0

  init(_ member: Member) { self.member = member }

  /// Resets the state that belongs to one ballot.
  mutating func beginBallot() {
    hasVoted = false
    unknown = nil
    match = 0
    sent = 0
    resent = (0, 0)
    isSpared = false
    ackedRound = 0
    keepsUpSince = nil
    catchUpRound = nil
    audited = (0, false)
    divergedAt = nil
  }

  /// Whether it has promised and could report what it accepted in a slot.
  func hasReported(in slot: Slot) -> Bool {
    hasVoted && !(unknown?.contains(slot) ?? false)
  }
}

/// A message between the replicas of a group.
///
/// Any message may be lost, duplicated, delayed or reordered. A replica ignores a message that does
/// not apply to it, or answers with `reject`. The sender's identity is passed separately.
public enum Message {
  // Election.

  /// Pre-vote request: "Would you vote for me? I have decided up to `commit`." It changes no
  /// promise at the receiver. See `Paxos+PreVote.swift`.
  case canvass(commit: Slot, token: UInt64)
  /// Pre-vote reply, with the voter's promised ballot and last decided slot.
  case canvassReply(granted: Bool, promised: Ballot, commit: Slot, token: UInt64)
  /// Prepare (phase 1a): "Promise to accept nothing below `ballot`, and report what you accepted
  /// from slot `from` on."
  ///
  /// In a leadership transfer, `after` is the ballot of the leader that asked the candidate to take
  /// over. The entries that `holding` describes need not be reported.
  case prepare(Ballot, from: Slot, after: Ballot? = nil, holding: Holding? = nil)
  /// Promise (phase 1b). `entries` are those that the sender accepted from slot `from` on, in slot
  /// order, except where the candidate holds the same entry or a later one.
  ///
  /// Some slots in `unknown` are damaged on the sender's disk, so it cannot say what it accepted
  /// there.
  case promise(
    Ballot, from: Slot, commit: Slot, entries: [Entry], unknown: ClosedRange<Slot>? = nil)
  /// Rejects the receiver's ballot of this `round`: the sender has promised a higher ballot or has
  /// decided more slots.
  case reject(round: UInt64, promised: Ballot, commit: Slot)
  /// TimeoutNow: the leader of the ballot tells an up-to-date follower to start an election at
  /// once, without a pre-vote.
  case stand(Ballot)

  // Proposal.

  /// Accept (phase 2a): "Accept this entry in its ballot."
  case accept(Entry)
  /// Accepted (phase 2b): every slot up to `through` is durable, and either decided or accepted in
  /// `ballot`.
  case accepted(Ballot, through: Slot)

  // Decision.

  /// Heartbeat: the leader is alive, has decided up to `commit`, and has proposed up to `last`.
  case heartbeat(Ballot, commit: Slot, last: Slot, round: UInt64)
  /// Acknowledges a heartbeat round, which confirms the ballot. `through` is as in `accepted`.
  case heartbeatReply(Ballot, through: Slot, round: UInt64)
  /// Quiesce: "I have decided up to `commit` and am going idle. Do the same, or reply if you
  /// cannot."
  case quiesce(Ballot, commit: Slot)
  /// Audit: "This is the digest of my state after the slot; send me yours." If `isVerdict`, the
  /// digest is the one that a quorum agrees on.
  case audit(Ballot, slot: Slot, digest: UInt64, isVerdict: Bool)
  /// The digest of the sender's state after the slot.
  case auditReply(Ballot, slot: Slot, digest: UInt64)
  /// ReadIndex request: "Which slot must I have applied to serve a read that has just arrived?"
  case readIndex(token: UInt64)
  /// ReadIndex reply, sent after a quorum has confirmed the leader.
  case readIndexReply(token: UInt64, slot: Slot)
  /// Catch-up request: "Send me the decided entries from this slot on."
  ///
  /// `round` is the last heartbeat round received from the addressee; 0 if there was none or the
  /// addressee is not the leader.
  case fetch(from: Slot, round: UInt64 = 0)
  /// Decided entries from the sender's log, in slot order.
  case learn([Entry])
}

/// A summary of the entries that a candidate has accepted: it has one in every slot from the first
/// that its `prepare` asks about up to `through`, each of `ballot` or a higher one.
public struct Holding: Hashable, Sendable {
  /// The lowest ballot of these entries.
  public var ballot: Ballot
  /// The last of these slots.
  public var through: Slot

  /// Makes a summary.
  public init(ballot: Ballot, through: Slot) {
    self.ballot = ballot
    self.through = through
  }

  /// Whether the candidate has no use for an entry accepted in this ballot and slot: the higher
  /// ballot wins, and one ballot has only one entry per slot.
  func supersedes(_ ballot: Ballot, in slot: Slot) -> Bool {
    slot <= through && ballot <= self.ballot
  }
}

extension Message {
  /// Whether all numbers are small enough for arithmetic without overflow. No correct replica sends
  /// any other message.
  var isPlausible: Bool {
    func isInRange(_ ballot: Ballot) -> Bool { ballot.round < 1 << 62 }
    func isInRange(_ slot: Slot) -> Bool { slot <= Paxos.slotMax }
    func isInRange(_ entry: Entry) -> Bool {
      isInRange(entry.ballot) && isInRange(entry.slot) && entry.commit < entry.slot
    }
    switch self {
    case .canvass(let commit, _): return isInRange(commit)
    case .canvassReply(_, let promised, let commit, _):
      return isInRange(promised) && isInRange(commit)
    case .prepare(let ballot, let from, let handover, let holding):
      return isInRange(ballot) && isInRange(from) && from > 0 && isInRange(handover ?? .zero)
        && isInRange(holding?.through ?? 0)
    case .readIndex: return true
    case .readIndexReply(_, let slot): return isInRange(slot)
    case .promise(let ballot, let from, let commit, let entries, let unknown):
      return isInRange(ballot) && isInRange(from) && isInRange(commit)
        && entries.allSatisfy(isInRange)
        && isInRange(unknown?.upperBound ?? 0)
    case .stand(let ballot): return isInRange(ballot)
    case .reject(_, let promised, let commit): return isInRange(promised) && isInRange(commit)
    case .accept(let entry): return isInRange(entry)
    case .accepted(let ballot, let through): return isInRange(ballot) && isInRange(through)
    case .heartbeat(let ballot, let commit, let last, _):
      return isInRange(ballot) && isInRange(commit) && isInRange(last)
    case .quiesce(let ballot, let commit): return isInRange(ballot) && isInRange(commit)
    case .heartbeatReply(let ballot, let through, _): return isInRange(ballot) && isInRange(through)
    case .audit(let ballot, let slot, _, _), .auditReply(let ballot, let slot, _):
      return isInRange(ballot) && isInRange(slot) && slot > 0
    case .fetch(let from, _): return isInRange(from) && from > 0
    case .learn(let entries): return entries.allSatisfy(isInRange)
    }
  }
}

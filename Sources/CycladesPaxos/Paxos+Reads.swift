import CycladesPlanted

// Linearizable reads by ReadIndex: a heartbeat round proves that there was no other leader when it
// began.
//
// A read waits for two things. A quorum must confirm, in a round that began after the read arrived,
// that it has promised no higher ballot. And everything decided when the read arrived must be
// applied, including the ballot's opening no-op. Round numbers increase for the lifetime of the
// core and are echoed with the ballot, so a reply to an earlier round or leader is never mistaken
// for a later one.
//
// A follower that forwards a read sends its promised ballot along, which proves as much as its reply
// to a round. If it and the leader are a quorum, as two of three voters are, no round is needed.

/// The reads that wait at a leader.
struct Reads {
  /// The requester of a read.
  enum Origin {
    case client(UInt64)
    case peer(NodeID, token: UInt64)
  }

  struct Waiting {
    var origin: Origin
    var round: UInt64
    var slot: Slot
  }

  /// The newest heartbeat round sent, and the newest that a quorum acknowledged.
  private(set) var sentRound: UInt64 = 0
  private(set) var confirmedRound: UInt64 = 0
  /// The send times of the rounds that are not confirmed yet.
  private var unconfirmed: [(round: UInt64, sentAt: UInt64)] = []
  /// The send time of the round that the current lease is based on.
  private(set) var leaseStart: UInt64?
  /// Rounds up to this one cannot start a lease.
  private var lastRevokedRound: UInt64 = 0
  /// The reads in order of arrival, so rounds and slots never decrease. The first `head` are
  /// complete.
  private var queue: [Waiting] = []
  private var head = 0

  var count: Int { queue.count - head }
  var isEmpty: Bool { count == 0 }
  var first: Waiting? { isEmpty ? nil : queue[head] }
  var last: Waiting? { isEmpty ? nil : queue.last }

  mutating func append(_ read: Waiting) { queue.append(read) }

  mutating func removeFirst() {
    head += 1
    if head == queue.count {
      queue.removeAll(keepingCapacity: true)
      head = 0
    } else if head >= 1024, head * 2 >= queue.count {
      queue.removeFirst(head)
      head = 0
    }
  }

  mutating func beginRound(at time: UInt64) {
    sentRound += 1
    unconfirmed.append((sentRound, time))
  }

  /// Marks a round and all earlier ones as confirmed by a quorum.
  mutating func confirm(_ round: UInt64) {
    guard round > confirmedRound else { return }
    confirmedRound = round
    for sent in unconfirmed where sent.round <= round && sent.round > lastRevokedRound {
      leaseStart = sent.sentAt
    }
    unconfirmed.removeAll { $0.round <= round }
  }

  /// Gives up the lease. Only a round sent later can start a new one.
  mutating func endLease() {
    leaseStart = nil
    lastRevokedRound = sentRound
  }
}

extension Paxos {
  /// The ballot that this replica confirms to a leader along with reads that have already begun;
  /// zero for none.
  package var confirmedBallot: Ballot { role == .follower && !hasForgotten ? promised : .zero }

  /// Whether reads that came with a peer's `confirmedBallot` may be served now.
  package func mayRead(confirmedBy node: NodeID, incarnation: UInt64, in ballot: Ballot) -> Bool {
    guard role == .leader, ballot == promised || planted("confirmInAnyBallot"),
      proposer.opening <= commit, let own, let index = peer(node, incarnation)
    else { return false }
    let (leader, follower) = (peers[own].member, peers[index].member)
    return isQuorum { $0.member == leader || $0.member == follower }
  }

  mutating func read(_ id: UInt64, at time: UInt64?) {
    guard role == .leader, reads.count < configuration.maximumReads else {
      outbox.append(.readRefused(id: id))
      return
    }
    if planted("readUnconfirmed") { return outbox.append(.readReady(id: id)) }
    if let time, holdsLease(at: time) {
      outbox.append(.readReady(id: id))
    } else {
      enqueue(.client(id))
    }
  }

  /// Queues a read. While a round is in flight, all new reads share the next one. Two concurrent
  /// rounds would shorten the wait of a read that just missed one, but cost a sixth of the
  /// throughput with 50 clients and three nodes on two cores.
  mutating func enqueue(_ origin: Reads.Origin) {
    proposer.busyAt = now
    reads.append(
      Reads.Waiting(
        origin: origin, round: reads.sentRound + 1,
        slot: planted("readEarly") ? commit : max(commit, proposer.opening)))
    if reads.confirmedRound == reads.sentRound { sendReadHeartbeats() }
  }

  /// Completes the reads that a quorum has confirmed and whose slot is applied.
  mutating func confirmReads() {
    if let own { peers[own].ackedRound = reads.sentRound }
    reads.confirm(highest(\.ackedRound))
    // New members may report slots that were unknown when the read arrived, which moves the opening
    // no-op to a later slot.
    while let read = reads.first, read.round <= reads.confirmedRound, read.slot <= commit,
      proposer.opening <= commit || planted("readEarly")
    {
      switch read.origin {
      case .client(let id): outbox.append(.readReady(id: id))
      case .peer(let node, let token):
        send(.readIndexReply(token: token, slot: max(read.slot, proposer.opening)), to: node)
      }
      reads.removeFirst()
    }
    if let last = reads.last, last.round > reads.sentRound,
      reads.confirmedRound == reads.sentRound
    {
      sendReadHeartbeats()
    }
  }

  /// Refuses all client reads. A follower's ReadIndex request times out on the follower.
  mutating func refuseReads() {
    while let read = reads.first {
      if case .client(let id) = read.origin { outbox.append(.readRefused(id: id)) }
      reads.removeFirst()
    }
    reads.endLease()
  }
}

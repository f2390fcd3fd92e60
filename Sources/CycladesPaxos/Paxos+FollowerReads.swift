import CycladesPlanted

// Follower reads: a follower serves linearizable reads by asking the leader for a read index.
//
// The leader confirms its ballot as it does for its own reads. One ReadIndex request is in flight
// at a time. Requests are numbered from a random start that differs after each restart, so a reply
// to an earlier request is never mistaken for the current one.

/// The reads that wait at a follower.
struct FollowerReads {
  /// The token of the ReadIndex request in flight, and the reads that wait for its reply.
  var token: UInt64
  var asked: [UInt64] = []
  var askedAt: UInt64 = 0
  /// Reads that arrived after that request was sent. They need a later one.
  var queued: [UInt64] = []
  /// Reads that have their read index and wait for that slot to be applied.
  var granted: [(id: UInt64, slot: Slot, since: UInt64)] = []

  var count: Int { asked.count + queued.count + granted.count }
}

extension Paxos {
  mutating func readHere(_ id: UInt64) {
    guard role == .follower, leader != nil, !isStateSuspect,
      followerReads.count < configuration.maximumReads
    else {
      read(id, at: nil)
      return
    }
    followerReads.queued.append(id)
    requestReadIndex()
  }

  /// Sends one ReadIndex request for all queued reads, unless one is in flight.
  private mutating func requestReadIndex() {
    guard let leader, followerReads.asked.isEmpty, !followerReads.queued.isEmpty else { return }
    swap(&followerReads.asked, &followerReads.queued)
    if !planted("reuseReadToken") { followerReads.token &+= 1 }
    followerReads.askedAt = now
    send(.readIndex(token: followerReads.token), to: leader)
  }

  mutating func receiveReadIndex(token: UInt64, from sender: NodeID) {
    guard role == .leader, reads.count < configuration.maximumReads else { return }
    if planted("indexUnconfirmed") { return replyUnconfirmed(token: token, to: sender) }
    enqueue(Reads.Origin.peer(sender, token: token))
  }

  mutating func receiveReadIndexReply(token: UInt64, slot: Slot) {
    guard token == followerReads.token, !followerReads.asked.isEmpty else { return }
    for id in followerReads.asked {
      followerReads.granted.append((id, slot, followerReads.askedAt))
    }
    followerReads.asked = []
    requestReadIndex()
  }

  /// Releases the reads whose slot is applied. The `apply` effects precede these in the outbox.
  mutating func answerFollowerReads() {
    guard !followerReads.granted.isEmpty else { return }
    for read in followerReads.granted where read.slot <= commit {
      outbox.append(.readReady(id: read.id))
    }
    followerReads.granted.removeAll { $0.slot <= commit }
  }

  mutating func tickFollowerReads() {
    guard followerReads.count > 0 else { return }
    let timeout = configuration.timing.electionTimeout
    if leader == nil || role != .follower || now - followerReads.askedAt >= timeout {
      refuseUnindexedReads()
    }
    for read in followerReads.granted where now - read.since >= 2 * timeout {
      outbox.append(.readRefused(id: read.id))
    }
    followerReads.granted.removeAll { now - $0.since >= 2 * timeout }
  }

  /// Refuses all reads, including those that only wait for their slot to be applied.
  mutating func refuseFollowerReads() {
    refuseUnindexedReads()
    for read in followerReads.granted { outbox.append(.readRefused(id: read.id)) }
    followerReads.granted = []
  }

  /// Refuses the reads that have no read index yet, because the leader may have changed.
  mutating func refuseUnindexedReads() {
    for id in followerReads.asked + followerReads.queued { outbox.append(.readRefused(id: id)) }
    followerReads.asked = []
    followerReads.queued = []
  }
}

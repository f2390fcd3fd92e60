import CycladesPlanted

// The proposer: the leader's replication pipeline and heartbeats.

/// The state of a leader, apart from its window.
struct Proposer {
  /// The slot of the no-op that opens the ballot. Once it is decided, so is everything that an
  /// earlier leader acknowledged.
  var opening: Slot = 0
  /// The values that may have been decided in lower ballots. They are proposed again before the
  /// opening no-op.
  var promisedEntries = PromisedEntries(from: 1)
  /// The first slot whose members have not promised the ballot yet.
  var unprepared: Slot?
  /// When to resend `prepare` to those members.
  var prepareAt: UInt64 = 0
  /// The slot of the last membership change that this leader proposed.
  var change: Slot = 0
  /// Until then the last slot of the window is reserved for a membership change.
  var reservedUntil: UInt64 = 0
  var transfer: Transfer?
  /// Set once this leader has sent TimeoutNow. It uses no lease for the rest of its ballot.
  var handover: Ballot?
  /// The size of the proposed, undecided payloads.
  var bytes = 0
  var heartbeatAt: UInt64 = 0
  /// When the last proposal or read arrived.
  var busyAt: UInt64 = 0

  init() {}

  init(opening: Slot, promisedEntries: PromisedEntries, heartbeatAt: UInt64) {
    self.opening = opening
    self.promisedEntries = promisedEntries
    self.heartbeatAt = heartbeatAt
    busyAt = heartbeatAt
  }
}

extension Paxos {
  /// Whether this replica leads and its window has room.
  public var canPropose: Bool {
    canProposeMembership && proposer.bytes < configuration.windowBytes
      && (now >= proposer.reservedUntil || mayPropose(in: match + 2))
  }

  /// Like `canPropose`, but a membership change may exceed the byte limit and take the reserved
  /// slot.
  var canProposeMembership: Bool { isOpen && mayPropose(in: match + 1) }

  /// Whether this replica leads and takes proposals whenever its window has room.
  private var isOpen: Bool {
    role == .leader && match >= proposer.opening
      && proposer.transfer == nil
  }

  /// Keeps a slot free for the next attempt to change the membership: clients that never pause
  /// would take each one as soon as it is free.
  mutating func reserveSlot(for duration: UInt64) {
    guard isOpen, !planted("starveMembership") else { return }
    proposer.reservedUntil = max(proposer.reservedUntil, now + duration)
  }

  /// Whether a slot is within the window, so that its membership is known, and those members have
  /// promised the ballot.
  private func mayPropose(in slot: Slot) -> Bool {
    slot <= commit + Slot(configuration.window) && hasRoom(for: slot)
      && slot < proposer.unprepared ?? .max
  }

  /// Proposes a payload in the slot after `match`.
  mutating func append(_ payload: Payload) {
    precondition(role == .leader)
    accept(Entry(slot: match + 1, ballot: promised, commit: commit, payload: payload))
    proposer.bytes += payload.byteCount
    proposer.busyAt = now
    if payload.membership != nil {
      proposer.change = match
      proposer.reservedUntil = 0
    }
  }

  /// Proposes the entries that the protocol itself needs, as far as there is room: the values that
  /// earlier ballots may have decided, the opening no-op, and no-ops that fill the window until a
  /// membership change takes effect.
  mutating func openBallot() {
    while match < proposer.opening, mayPropose(in: match + 1) {
      let inherited = planted("dropAccepted") ? nil : proposer.promisedEntries[match + 1]
      append(inherited?.payload ?? makeNoop())
    }
    guard match >= proposer.opening else { return }
    while match + 1 < schedule.nextFrom, mayPropose(in: match + 1) { append(makeNoop()) }
  }

  /// Whether the peer was heard from within the election timeout.
  func isAlive(_ index: Int) -> Bool {
    now - peers[index].heardAt < configuration.timing.electionTimeout
  }

  /// Sends a peer the entries that it has not been sent, unless it lags so far that it must fetch
  /// first.
  ///
  /// Beyond what is undecided, a peer gets only an eighth of `windowBytes` until it replies. The
  /// entries for a paused peer would otherwise fill this node's send queue, and later the peer's
  /// memory, faster than its disk takes them.
  mutating func sendEntries(to index: Int) {
    guard index != own, isAlive(index) else { return }
    let unansweredMax = proposer.bytes + configuration.windowBytes / 8
    while peers[index].sent >= window.floor, peers[index].sent < match,
      peers[index].unansweredBytes <= unansweredMax
    {
      peers[index].sent += 1
      let entry = window.entry(peers[index].sent)
      peers[index].unansweredBytes += entry.payload.byteCount
      send(.accept(entry), to: peers[index].member.id)
    }
  }

  /// Retransmits the entries from a slot on to a peer.
  mutating func resend(from: Slot, to index: Int) {
    peers[index].sent = from - 1
    if from > window.floor { peers[index].resent = (from, reads.sentRound) }
    sendEntries(to: index)
  }

  mutating func broadcastEntries() {
    for index in peers.indices { sendEntries(to: index) }
  }

  mutating func receiveAccepted(_ ballot: Ballot, match: Slot, from index: Int) {
    guard role == .leader, ballot == promised, match <= self.match else { return }
    peers[index].heardAt = now
    peers[index].unansweredBytes = 0
    if match > peers[index].match {
      peers[index].match = match
      peers[index].sent = max(peers[index].sent, match)
      decideByQuorum()
      finishTransferIfReady()
      releaseSlots()
    }
    // A membership change that was just decided may have removed this peer or changed its index.
    if peers.indices.contains(index) { sendEntries(to: index) }
  }

  mutating func receiveHeartbeatReply(
    _ ballot: Ballot, match: Slot, round: UInt64, from index: Int
  ) {
    guard role == .leader, ballot == promised, round <= reads.sentRound else { return }
    peers[index].ackedRound = max(peers[index].ackedRound, round)
    receiveAccepted(ballot, match: match, from: index)
    confirmReads()
  }

  /// Whether a decision quorum was heard from recently (Raft's CheckQuorum).
  var hearsQuorum: Bool {
    // The entries that open a ballot may be large, and followers reply only once some have arrived.
    let timeout =
      commit < proposer.opening ? ballotTimeout : configuration.timing.electionTimeout
    return isQuorum(for: .decision) { now - $0.heardAt < timeout }
  }

  mutating func tickLeader() {
    if let own { peers[own].heardAt = now }
    guard hearsQuorum else {
      becomeFollower()
      // Let all other nodes go first. If the election quorum is smaller than the decision quorum,
      // this node could otherwise be re-elected forever.
      let timing = configuration.timing
      resetElectionTimer(
        timeout: timing.electionTimeout + UInt64(peers.count) * timing.rankDelay + timing.jitter)
      return
    }
    guard !isDiskStalled else {
      abdicate()
      return
    }
    // Pending reads may be waiting for a peer that has failed, so ask all peers.
    if now >= proposer.heartbeatAt || !reads.isEmpty { sendHeartbeats() }
    continueAudit()
    guard role == .leader else { return }
    if proposer.unprepared != nil, now >= proposer.prepareAt { sendPrepareNext() }
    trackCatchUp()
    sparePeers()
    tickTransfer()
    improveMembership()
    releaseSlots()
  }

  /// Starts a heartbeat round. A round confirms the reads that arrived before it.
  mutating func sendHeartbeats() {
    proposer.heartbeatAt = now + configuration.timing.heartbeat
    reads.beginRound(at: now)
    for index in peers.indices where index != own { sendHeartbeat(to: index) }
    confirmReads()
  }

  /// Starts a heartbeat round only for reads. It skips the spared peers, which the quorum does not
  /// need.
  mutating func sendReadHeartbeats() {
    reads.beginRound(at: now)
    for index in peers.indices where index != own && !peers[index].isSpared {
      sendHeartbeat(to: index)
    }
    confirmReads()
  }

  mutating func sendHeartbeat(to index: Int) {
    send(
      .heartbeat(promised, commit: commit, last: match, round: reads.sentRound),
      to: peers[index].member.id)
  }

  /// Releases the slots that are decided and durable and, on a leader, have reached all live peers.
  mutating func releaseSlots() {
    var end = min(commit, durable)
    if role == .leader {
      for index in peers.indices where index != own && isAlive(index) {
        end = min(end, peers[index].match)
      }
      // A live peer that lags by more than a window has to fetch, so it cannot pin memory.
      let window = Slot(configuration.window)
      end = max(end, min(min(commit, durable), commit > window ? commit - window : 0))
    }
    if end > window.floor { window.release(through: end) }
    // The entries kept for lagging peers are also limited to `windowBytes`.
    while window.byteCount - proposer.bytes > configuration.windowBytes,
      window.floor < min(commit, durable)
    {
      window.release(through: window.floor + 1)
    }
  }
}

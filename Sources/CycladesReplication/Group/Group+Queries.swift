import CycladesPaxos
import CycladesTransport
internal import DequeModule

// Linearizable reads. The queries of one event loop iteration are confirmed together: on the leader
// by its ballot, on a follower by the leader's read index. Then the local machine answers them.

/// A replica's pending queries, by stage.
struct Queries {
  struct Query {
    var origin: NodeID
    var id: UInt64
    var body: ByteSlice
  }

  /// Queries of this loop iteration that need the leader.
  var incoming: [Query] = []
  /// Follower reads of this loop iteration.
  var incomingHere: [Query] = []
  /// Batches that are being confirmed.
  private var confirming: [(id: UInt64, queries: [Query])] = []
  var spares = SpareArrays<Query>()
  private var nextID: UInt64 = 1
  /// Confirmed batches that wait for log time to pass a deadline, earliest first. Each has its own
  /// deadline: a shared one would move with every read and never be reached.
  var overdue: Deque<(until: UInt64, queries: [Query])> = []
  /// The ID of the last barrier that was begun, and of the last that a quorum confirmed. They are
  /// above the ID of every batch.
  var barriers: (begun: UInt64, passed: UInt64) = (1 << 63, 1 << 63)

  var isEmpty: Bool {
    incoming.isEmpty && incomingHere.isEmpty && confirming.isEmpty && overdue.isEmpty
  }

  /// Moves `incoming` into a new batch to be confirmed, and returns its ID.
  mutating func confirmIncoming() -> UInt64 {
    defer { incoming = spares.take() }
    return confirm(incoming)
  }

  /// Like `confirmIncoming`, for follower reads.
  mutating func confirmIncomingHere() -> UInt64 {
    defer { incomingHere = spares.take() }
    return confirm(incomingHere)
  }

  private mutating func confirm(_ queries: [Query]) -> UInt64 {
    defer { nextID += 1 }
    confirming.append((nextID, queries))
    return nextID
  }

  /// Removes and returns the batch with an ID.
  mutating func remove(_ id: UInt64) -> [Query]? {
    confirming.firstIndex { $0.id == id }.map { confirming.remove(at: $0).queries }
  }
}

extension Group {
  /// Queues a query to be confirmed and answered; false if this node does not lead.
  func read(_ body: ByteSlice, id: UInt64, origin: NodeID) -> Bool {
    guard leads else { return false }
    queries.incoming.append(Queries.Query(origin: origin, id: id, body: body))
    return true
  }

  /// As the leader, answers a peer's query at once if the ballot that came with it completes a
  /// quorum, and otherwise queues it.
  func read(_ query: Queries.Query, confirming ballot: Ballot, incarnation: UInt64) {
    if mayRead(confirmedBy: query.origin, incarnation: incarnation, in: ballot) {
      var confirmed = queries.spares.take()
      confirmed.append(query)
      complete(confirmed: &confirmed)
    } else {
      queries.incoming.append(query)
    }
  }

  /// Queues a local query that this replica answers even as a follower; false if its state may have
  /// diverged.
  func readHere(_ body: ByteSlice, id: UInt64) -> Bool {
    if leads { return read(body, id: id, origin: node) }
    guard !isStateSuspect else { return false }
    queries.incomingHere.append(Queries.Query(origin: node, id: id, body: body))
    return true
  }

  /// Starts to confirm the queries of this loop iteration.
  func confirmQueries() {
    if !queries.incoming.isEmpty {
      // A lease must be checked against the clock after the queries arrived. `reactor.now` dates
      // from the start of the iteration.
      let hasLease = core.configuration.lease != nil
      step(
        .read(
          id: queries.confirmIncoming(), now: hasLease ? reactor.clock.nanoseconds : nil))
    }
    if !queries.incomingHere.isEmpty { step(.readHere(id: queries.confirmIncomingHere())) }
  }

  /// Begins a read without a query. Once it `hasPassed`, this node has led since the call and has
  /// applied everything that was decided before it. It never passes if leadership is lost first.
  func beginBarrier() -> UInt64 {
    queries.barriers.begun += 1
    let barrier = queries.barriers.begun
    step(.read(id: barrier))
    return barrier
  }

  func hasPassed(_ barrier: UInt64) -> Bool { barrier <= queries.barriers.passed }

  /// Completes a confirmed batch.
  func complete(read id: UInt64) {
    guard var confirmed = queries.remove(id) else {
      precondition(id > queries.barriers.passed, "a read was confirmed that nobody asked for")
      queries.barriers.passed = id
      return
    }
    complete(confirmed: &confirmed)
  }

  private func complete(confirmed: inout [Queries.Query]) {
    defer { queries.spares.recycle(&confirmed) }
    // The state may have become suspect since the core confirmed them.
    guard leads || !isStateSuspect else { return redirect(confirmed) }
    // Their forwarders retry, and the switch takes one round.
    if isBelowFloor { return redirect(confirmed) }
    let (time, deadline) = (time, machine.nextDeadline)
    guard leads, let deadline, deadline <= time, logTime < time, !isHeld else {
      return complete(confirmed, at: latest(time, deadline))
    }
    // Expiry happens at one point of the log, so a query that could observe it waits for that
    // point.
    let firstDue = confirmed.partition { isDue($0, by: time) }
    if firstDue < confirmed.count {
      queries.overdue.append((time, Array(confirmed[firstDue...])))
    }
    if firstDue > 0 { complete(Array(confirmed[..<firstDue]), at: time) }
  }

  /// Whether a query's reply may depend on something that expired by `time` and is still stored.
  private func isDue(_ query: Queries.Query, by time: UInt64) -> Bool {
    guard let machine = machine as? any TimedMachine else { return true }
    var isDue = false
    _ = SizedItems.forEach(query.body.span) { item in
      if !isDue { isDue = machine.isDue(item, by: time) }
    }
    return isDue
  }

  /// Completes the batches whose deadline log time has passed.
  func completeOverdue() {
    while let waiting = queries.overdue.first, logTime >= waiting.until {
      queries.overdue.removeFirst()
      guard leads else { return redirect(waiting.queries) }
      complete(waiting.queries, at: logTime)
    }
  }

  /// The latest time, in milliseconds since 1970, at which the current state is still valid.
  /// Queries use it, so that remaining TTLs count down even without writes.
  ///
  /// On a follower a deadline may have passed. No client has seen that expiry: a leader reveals it
  /// only after a log entry, which would have removed it from this state.
  private func latest(_ time: UInt64, _ deadline: UInt64?) -> UInt64 {
    max(logTime, deadline.map { min(time, max($0, 1) - 1) } ?? time)
  }

  /// A reply is cut off after this many bytes, and the origin resends the remaining queries.
  private static let replyBytesTarget = 16 << 20

  private func complete(_ queries: [Queries.Query], at time: UInt64) {
    let context = ApplyContext(group: id, slot: appliedSlot, time: time)
    // Held here because a property is checked and retained anew for every query.
    let machine = machine
    var reply = Reply()
    swap(&reply, &self.reply)
    defer { swap(&reply, &self.reply) }
    for query in queries {
      reply.removeAll()
      warming?.warm(query.body.span)
      _ = SizedItems.forEach(query.body.span) { item in
        // The origin resends the queries that a partial reply leaves out.
        if reply.byteCount > Self.replyBytesTarget { return }
        Applier.sized(&reply) { machine.read(item, context, reply: &$0) }
      }
      host.complete(.readReplies(id: query.id, reply.bytes), to: query.origin, group: index)
    }
  }

  /// Answers a query from the current state, however stale.
  func readStale(_ query: RawSpan) -> [UInt8] {
    let time = latest(time, machine.nextDeadline)
    var reply = Reply()
    machine.read(query, ApplyContext(group: id, slot: appliedSlot, time: time), reply: &reply)
    return reply.bytes
  }

  /// Rejects a batch that could not be confirmed; its forwarders retry.
  func redirect(_ id: UInt64) { redirect(queries.remove(id) ?? []) }

  /// Rejects the queries that only a leader can confirm.
  func redirectQueries() {
    let waiting = queries.incoming + queries.overdue.flatMap(\.queries)
    queries.incoming = []
    queries.overdue = []
    redirect(waiting)
  }

  private func redirect(_ queries: [Queries.Query]) {
    for query in queries {
      host.complete(.notLeader(leader: core.leader), to: query.origin, group: index)
    }
  }
}

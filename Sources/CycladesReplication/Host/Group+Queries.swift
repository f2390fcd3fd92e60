import CycladesPaxos
import CycladesTransport

// Queries of one turn are confirmed together: by the leader's ballot, and where this replica only follows,
// by the slot that the leader names. Then the machine here answers them.

/// The queries that a replica is to answer, by how far they are.
struct Queries {
  struct Query {
    var origin: NodeID
    var id: UInt64
    var body: Bytes
    /// Whether its origin asks again for what is not answered at once.
    var takesParts = true
  }

  /// Those that came in this turn.
  var incoming: [Query] = []
  /// Those that this replica is to answer also when it follows.
  var incomingHere: [Query] = []
  /// Those whose confirmation is under way.
  private var confirming: [(id: UInt64, queries: [Query])] = []
  private var nextID: UInt64 = 1
  /// Those that are confirmed, and wait for log time to pass a deadline, earliest first. Each batch keeps its own
  /// deadline: a shared one would move on with every read, and never be reached.
  var overdue: [(until: UInt64, queries: [Query])] = []

  var isEmpty: Bool {
    incoming.isEmpty && incomingHere.isEmpty && confirming.isEmpty && overdue.isEmpty
  }

  /// Begins to confirm what came in; returns the name of this confirmation.
  mutating func confirmIncoming() -> UInt64 {
    defer { incoming = [] }
    return confirm(incoming)
  }

  /// As `confirmIncoming`, for what needs no leader here.
  mutating func confirmIncomingHere() -> UInt64 {
    defer { incomingHere = [] }
    return confirm(incomingHere)
  }

  private mutating func confirm(_ queries: [Query]) -> UInt64 {
    defer { nextID += 1 }
    confirming.append((nextID, queries))
    return nextID
  }

  /// Takes out what was being confirmed under a name.
  mutating func take(_ id: UInt64) -> [Query]? {
    confirming.firstIndex { $0.id == id }.map { confirming.remove(at: $0).queries }
  }
}

extension Group {
  /// Takes a query to be confirmed and answered; false when this node does not lead.
  func read(_ body: Bytes, id: UInt64, origin: NodeID, takesParts: Bool = true) -> Bool {
    guard leads else { return false }
    queries.incoming.append(
      Queries.Query(origin: origin, id: id, body: body, takesParts: takesParts))
    return true
  }

  /// As `read`, for a query of this node that this replica is to answer, whoever leads; false when its state
  /// is not the group's.
  func readHere(_ body: Bytes, id: UInt64) -> Bool {
    if leads { return read(body, id: id, origin: host.node) }
    guard !core.isStateSuspect else { return false }
    queries.incomingHere.append(Queries.Query(origin: host.node, id: id, body: body))
    return true
  }

  /// Begins to confirm what came in this turn.
  func confirmQueries() {
    if !queries.incoming.isEmpty {
      // With a lease it matters what the clock says now, after the queries came: the reactor's is as
      // old as the turn.
      let hasLease = core.configuration.lease != nil
      step(
        .read(
          id: queries.confirmIncoming(), now: hasLease ? host.reactor.clock.nanoseconds : nil))
    }
    if !queries.incomingHere.isEmpty { step(.readHere(id: queries.confirmIncomingHere())) }
  }

  /// Answers what is confirmed.
  func answer(_ id: UInt64) {
    guard var confirmed = queries.take(id) else {
      preconditionFailure("a read was confirmed that nobody asked for")
    }
    // The state may have become suspect since the core confirmed them.
    guard leads || !core.isStateSuspect else { return turnAway(confirmed) }
    let (time, deadline) = (time, machine.nextDeadline)
    guard leads, let deadline, deadline <= time, logTime < time else {
      return answer(confirmed, at: latest(time, deadline))
    }
    // What expires does so at one point of the log: whoever may see it is answered behind that.
    let firstDue = confirmed.partition { isDue($0, by: time) }
    if firstDue < confirmed.count {
      queries.overdue.append((time, Array(confirmed[firstDue...])))
    }
    if firstDue > 0 { answer(Array(confirmed[..<firstDue]), at: time) }
  }

  /// Whether the answer to a query may depend on something that has expired by `time`, and is still there.
  private func isDue(_ query: Queries.Query, by time: UInt64) -> Bool {
    guard let machine = machine as? any TimedMachine else { return true }
    var isDue = false
    _ = SizedItems.forEach(query.body.span) { item in
      if !isDue { isDue = machine.isDue(item, by: time) }
    }
    return isDue
  }

  /// Answers what waited for log time to pass, when it has.
  func answerOverdue() {
    while let waiting = queries.overdue.first, logTime >= waiting.until {
      queries.overdue.removeFirst()
      guard leads else { return turnAway(waiting.queries) }
      answer(waiting.queries, at: logTime)
    }
  }

  /// The latest time, in milliseconds since 1970, at which the state is what it is: an answer may reckon with
  /// it, so that what is left of a lifetime goes down even when nothing is written.
  ///
  /// Where this replica only follows, something may be due. Nobody has been told that it ended: a leader says
  /// so behind an entry of the log, and then it is not in the state any more.
  private func latest(_ time: UInt64, _ deadline: UInt64?) -> UInt64 {
    max(logTime, deadline.map { min(time, max($0, 1) - 1) } ?? time)
  }

  /// Behind so many bytes no more of a query is answered at once.
  private static let answerBytesTarget = 16 << 20

  private func answer(_ queries: [Queries.Query], at time: UInt64) {
    let context = ApplyContext(group: id, slot: core.applied, time: time)
    // Held here because a property is checked and retained anew for every query.
    let machine = machine
    var reply = Reply()
    swap(&reply, &self.reply)
    defer { swap(&reply, &self.reply) }
    for query in queries {
      reply.removeAll()
      warming?.warm(query.body.span)
      _ = SizedItems.forEach(query.body.span) { item in
        if query.takesParts, reply.byteCount > Self.answerBytesTarget { return }
        Applier.sized(&reply) { machine.read(item, context, reply: &$0) }
      }
      host.answer(.answers(id: query.id, reply.bytes), to: query.origin, group: index)
    }
  }

  /// What the machine says now, however old that is.
  func look(_ query: RawSpan) -> [UInt8] {
    let time = latest(time, machine.nextDeadline)
    var reply = Reply()
    machine.read(query, ApplyContext(group: id, slot: core.applied, time: time), reply: &reply)
    return reply.bytes
  }

  /// Sends back what could not be confirmed: its courier asks again.
  func turnAway(_ id: UInt64) { turnAway(queries.take(id) ?? []) }

  /// Sends back what only a leader confirms.
  func turnAwayQueries() {
    let waiting = queries.incoming + queries.overdue.flatMap(\.queries)
    queries.incoming = []
    queries.overdue = []
    turnAway(waiting)
  }

  private func turnAway(_ queries: [Queries.Query]) {
    for query in queries {
      host.answer(.turnedAway(leader: core.leader), to: query.origin, group: index)
    }
  }
}

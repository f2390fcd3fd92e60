import CycladesPaxos
import CycladesTransport
internal import DequeModule

/// The current destination of a group's requests.
enum Route: Equatable {
  /// This node leads the group.
  case here
  /// This peer is believed to lead, and is connected.
  case peer(NodeID)
  /// No leader is reachable.
  case nowhere
}

/// What a `RequestForwarder` needs of its host.
protocol ForwarderHost: AnyObject {
  var arena: FrameArena { get }
  /// Monotonic time, in nanoseconds.
  var now: UInt64 { get }
  /// A random number that is not 0.
  func randomID() -> UInt64
  func route(to group: Int) -> Route
  /// Hands a request to this node's own replica; false when it does not lead.
  func lead(_ request: WriteRequest, group: Int) -> Bool
  /// Hands a query to this node's own replica; false when it does not lead.
  func lead(_ query: ReadRequest, group: Int) -> Bool
  /// Hands a follower read to this node's own replica; false when it cannot answer.
  func readHere(_ query: ReadRequest, group: Int) -> Bool
  /// See `Paxos.confirmedBallot`.
  func confirmedBallot(of group: Int) -> Ballot
  /// `nil` while the peer is not connected.
  func output(to peer: NodeID) -> PeerOutput?
  func header(_ kind: WireHeader.Kind, group: Int, bodyByteCount: Int) -> WireHeader
  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan)
  /// Completes commands as done, with one `{ u32 size, bytes }` reply per context.
  func complete(_ contexts: [RequestContext], _ replies: RawSpan)
  /// Reports the final result of a command whose outcome was unknown; see `BatchDelegate`.
  func completeLate(_ context: RequestContext, _ reply: RawSpan)
  /// Counts copied command bytes.
  func copied(_ byteCount: Int)
  /// Makes another event loop iteration follow at once.
  func scheduleIteration()
  /// Sends the replies so far without waiting for the end of the loop iteration.
  func sendNow()
}

/// Batches this node's commands and queries for one group, forwards them to the group's leader, and
/// completes them when the replies arrive.
///
/// The commands of one event loop iteration become one request. A request gets a sequence number
/// when it is first sent. Replicas apply requests in that order and deduplicate them
/// (`SessionTable`), so resending one to a new leader is idempotent.
///
/// A request that times out before it was sent is definitely not done. One that was sent has an
/// unknown outcome. It is then withdrawn: an empty request with its number is resent until a reply
/// shows which of the two was applied. Queries wait for that, so the next read through this node
/// sees the final result.
final class RequestForwarder {
  private unowned let host: any ForwarderHost
  /// The host's, kept here because each use of an unowned reference costs atomic operations.
  private let arena: FrameArena
  private let group: Int
  private let node: NodeID
  private let limits: HostLimits

  private var session: UInt64
  private var nextSequence: UInt64 = 1
  /// Starts at a random value, because a leader may still answer a read from before a restart.
  private var nextReadID: UInt64

  private let openWrites = Guarded(RequestBatch(prefix: RequestForwarder.prefix))
  private let openReads = Guarded(RequestBatch(prefix: WireHeader.byteCount))
  /// Whether those are follower reads.
  private var readsHere = false

  private var waiting: Deque<WriteRequest> = []
  private var inFlight: [WriteRequest] = []
  private var reads: Deque<ReadRequest> = []
  private(set) var pendingBytes = 0
  /// Nothing is sent before this time, after a node replied that it is not the leader.
  private var backoffUntil: UInt64 = 0
  /// Before this time `dispatch` does nothing unless there is a new batch, because everything in
  /// flight was just found to be with the current leader.
  private var recheckAt: UInt64 = 0

  /// The retransmission timeout, in nanoseconds, with `byteCount` bytes pending. Large requests get
  /// the time that slow disks and networks need.
  private static func resendAfter(_ byteCount: Int) -> UInt64 {
    1_000_000_000 + UInt64(byteCount) * 100
  }

  /// How often to check for a new leader without another reason to, in nanoseconds. A node has many
  /// busy groups and tens of thousands of loop iterations a second.
  private static let recheckInterval: UInt64 = 1_000_000
  /// The backoff after a not-leader response, in nanoseconds.
  private static let backoff: UInt64 = 5_000_000
  /// How long a batch grows behind a queued request, in nanoseconds. Its timeout has not begun yet.
  private static let holdMax: UInt64 = 50_000_000
  static let prefix = WireHeader.byteCount + RequestHeader.byteCount

  init(group: Int, node: NodeID, limits: HostLimits, host: any ForwarderHost) {
    self.group = group
    self.node = node
    self.limits = limits
    self.host = host
    arena = host.arena
    session = host.randomID()
    nextReadID = host.randomID()
  }

  /// Whether nothing is batched, queued or in flight.
  var isIdle: Bool {
    openWrites.value.isEmpty && openReads.value.isEmpty && waiting.isEmpty && inFlight.isEmpty
      && reads.isEmpty
  }

  /// Adds a command of `size` bytes to the current batch; returns the refusal, if any.
  func write(
    _ context: RequestContext, _ size: Int, _ encode: RequestBuilder.ItemEncoder
  ) -> Refusal? {
    add(context, size, encode, in: openWrites) { sealWrites() }
  }

  /// Queues a large command as a request of its own; returns the refusal, if any.
  func write(_ context: RequestContext, _ command: KeptCommand) -> Refusal? {
    if let refusal = refusal(ofByteCount: command.byteCount) { return refusal }
    if !openWrites.value.isEmpty { sealWrites() }
    let request = WriteRequest(command, context, submittedAt: host.now)
    pendingBytes += request.pendingBytes
    waiting.append(request)
    recheckAt = 0
    return nil
  }

  /// Adds a query of `size` bytes to the current batch; returns the refusal, if any.
  func read(
    _ context: RequestContext, _ size: Int, _ encode: RequestBuilder.ItemEncoder
  ) -> Refusal? {
    if readsHere { switchReads() }
    return add(context, size, encode, in: openReads) { sealReads() }
  }

  /// Like `read`, for a follower read that this node's own replica answers.
  func readHere(
    _ context: RequestContext, _ size: Int, _ encode: RequestBuilder.ItemEncoder
  ) -> Refusal? {
    if !readsHere { switchReads() }
    return add(context, size, encode, in: openReads) { sealReads() }
  }

  /// A request has reads of one kind.
  private func switchReads() {
    if !openReads.value.isEmpty { sealReads() }
    readsHere.toggle()
  }

  private func add(
    _ context: RequestContext, _ size: Int, _ encode: RequestBuilder.ItemEncoder,
    in open: borrowing Guarded<RequestBatch>, seal: () -> Void
  ) -> Refusal? {
    if let refusal = refusal(ofByteCount: size) { return refusal }
    do {
      let byteCount = try open.value.append(context, encode, arena: arena)
      pendingBytes += size + 4
      if byteCount >= limits.requestBytesTarget { seal() }
      return nil
    } catch {
      return .overloaded
    }
  }

  private func refusal(ofByteCount size: Int) -> Refusal? {
    if size > limits.commandBytesMax { return .tooLarge }
    return pendingBytes + size > limits.requestBytesPendingMax ? .overloaded : nil
  }

  /// Closes the current batch as a request whose replies are sent without waiting for the rest.
  func sealFirstBatch() {
    if openWrites.value.isEmpty { return }
    sealWrites()
    waiting[waiting.count - 1].isFirstBatch = true
  }

  private func sealWrites() {
    let host = host
    let batch = openWrites.value.take(limits)
    host.copied(batch.copiedBytes)
    waiting.append(WriteRequest(batch.frame, batch.contexts, submittedAt: host.now))
    recheckAt = 0
  }

  private func sealReads() {
    let batch = openReads.value.take(limits)
    append(batch.frame, batch.contexts, isHere: readsHere)
  }

  private func append(_ frame: ByteSlice, _ contexts: [RequestContext], isHere: Bool) {
    let read = ReadRequest(frame, contexts, id: nextReadID, isHere: isHere, submittedAt: host.now)
    reads.append(read)
    nextReadID &+= 1
    recheckAt = 0
  }

  /// Sends what can be sent. Called at the end of each loop iteration while the group is busy.
  ///
  /// - Parameter isBatching: Whether to hold commands back for a larger group commit. Queries are
  ///   never held for that.
  func dispatch(isBatching: Bool, now: UInt64) {
    let hasWrites = !isBatching && !openWrites.value.isEmpty && !isBackedUp(now)
    let hasReads = !openReads.value.isEmpty
    if !hasWrites, !hasReads, now < recheckAt { return }
    if hasWrites { sealWrites() }
    if hasReads { sealReads() }
    if waiting.isEmpty, inFlight.isEmpty, reads.isEmpty {
      recheckAt = .max
      return
    }
    recheckAt = 0
    let route = host.route(to: group)
    if route == .nowhere || now < backoffUntil { return }
    guard resend(route, now: now) else { return }
    var weight = inFlight.indices.reduce(0) { $0 + inFlight[$1].weight }
    while !isBatching, weight < 16 * limits.requestsInFlightMax, var request = waiting.popFirst() {
      weight += request.weight
      request.sequence = nextSequence
      guard transmit(&request, to: route, now: now) else { return waiting.prepend(request) }
      nextSequence += 1
      inFlight.append(request)
      if waiting.isEmpty, !openWrites.value.isEmpty { host.scheduleIteration() }
    }
    // Requests are withdrawn in the order they were sent, so checking the first is enough.
    if !inFlight.isEmpty, inFlight[0].isWithdrawn { return }
    let resendAfter = RequestForwarder.resendAfter(pendingBytes)
    for index in reads.indices {
      let read = reads[index]
      let destination = read.isHere ? .here : route
      guard read.sentTo != destination || read.timer.sinceSent(now) > resendAfter else { continue }
      if transmit(read, to: destination) {
        reads[index].noteSent(destination, at: now)
      } else if !read.isHere {
        return
      }
    }
    if waiting.isEmpty { recheckAt = now &+ RequestForwarder.recheckInterval }
  }

  /// Whether a recent request waits for room in flight, so that the open batch should keep growing.
  /// Otherwise a long link would carry only one command per request.
  private func isBackedUp(_ now: UInt64) -> Bool {
    guard !waiting.isEmpty, !inFlight.isEmpty else { return false }
    return waiting[waiting.count - 1].timer.sinceSubmitted(now) < Self.holdMax
  }

  /// Resends everything in flight, in order, if the leader changed or a reply is overdue; false if
  /// that failed.
  private func resend(_ route: Route, now: UInt64) -> Bool {
    if inFlight.isEmpty { return true }
    let overdue = inFlight[0].timer.sinceSent(now) > RequestForwarder.resendAfter(pendingBytes)
    if !overdue && inFlight.indices.allSatisfy({ inFlight[$0].sentTo == route }) { return true }
    return inFlight.indices.allSatisfy { index in
      var request = inFlight[index]
      defer { inFlight[index] = request }
      return transmit(&request, to: route, now: now)
    }
  }

  private func transmit(_ request: inout WriteRequest, to route: Route, now: UInt64) -> Bool {
    if !request.wasSent {
      guard let copiedBytes = request.build(arena.pool) else { return false }
      if copiedBytes > 0 { host.copied(copiedBytes) }
      let floor = inFlight.isEmpty ? request.sequence : inFlight[0].sequence
      request.frame.stamp(
        RequestHeader(
          size: request.frame.byteCount - WireHeader.byteCount, count: request.count,
          session: session, sequence: request.sequence, floor: floor, origin: node.rawValue))
    }
    switch route {
    case .here:
      guard host.lead(request, group: group) else { return false }
    case .peer(let peer):
      if request.wasSent { host.copied(request.frame.byteCount) }
      // The request may wait in a socket for longer than its caller does. Its withdrawal has no deadline.
      let timeout = limits.timeoutNanoseconds
      let left = timeout - min(timeout, request.timer.sinceSubmitted(now))
      guard
        forward(
          request.frame, .request, request.count, request.sequence, copy: request.wasSent, to: peer,
          deadline: request.isWithdrawn ? nil : now + min(left, .max - now))
      else { return false }
    case .nowhere: return false
    }
    request.noteSent(route, at: now)
    return true
  }

  private func transmit(_ read: ReadRequest, to route: Route) -> Bool {
    switch route {
    case .here: read.isHere ? host.readHere(read, group: group) : host.lead(read, group: group)
    case .peer(let peer):
      forward(read.frame, .query, read.contexts.count, read.id, copy: read.wasSent, to: peer)
    case .nowhere: false
    }
  }

  private func forward(
    _ frame: ByteSlice, _ kind: WireHeader.Kind, _ count: Int, _ token: UInt64, copy: Bool,
    to peer: NodeID, deadline: UInt64? = nil
  ) -> Bool {
    guard let frame = copy ? try? ByteSlice(Bytes(copying: frame.span, in: arena.pool)) : frame
    else { return false }
    let host = host
    var header = host.header(
      kind, group: group, bodyByteCount: frame.byteCount - WireHeader.byteCount)
    header.count = UInt32(count)
    header.token = token
    if kind == .query {
      header.flags = Frames.acceptsPartialReply
      header.ballot = host.confirmedBallot(of: group)
    }
    guard let output = host.output(to: peer) else { return true }
    if let deadline { header.time = output.peerTime(of: deadline) }
    output.send(&header, unsealed: frame)
    return true
  }
}

// MARK: - Completion

extension RequestForwarder {
  /// Completes a write request with its replies. A duplicate response is ignored.
  func complete(session: UInt64, sequence: UInt64, replies: RawSpan) {
    guard session == self.session,
      let position = inFlight.indices.first(where: { inFlight[$0].sequence == sequence })
    else { return }
    var request = inFlight.remove(at: position)
    pendingBytes -= request.pendingBytes
    if request.isWithdrawn {
      completeLate(request, replies)
      // Queries may have waited for it.
      host.scheduleIteration()
    } else {
      complete(request.contexts, replies)
      if request.isFirstBatch { host.sendNow() }
      openWrites.value.recycle(&request.contexts)
    }
  }

  /// Reports the final result to callers that got `unknown`. No replies means not executed.
  private func completeLate(_ request: WriteRequest, _ replies: RawSpan) {
    guard SizedItems.count(replies) == request.contexts.count else {
      for context in request.contexts { host.completeLate(context, RawSpan()) }
      return
    }
    var next = 0
    _ = SizedItems.forEach(replies) { reply in
      host.completeLate(request.contexts[next], reply)
      next += 1
    }
  }

  /// Completes a read request with its replies, or a prefix of it if the replies were too long.
  func complete(read id: UInt64, replies: RawSpan) {
    guard let position = reads.firstIndex(where: { $0.id == id }) else { return }
    var read = reads.remove(at: position)
    pendingBytes -= read.pendingBytes
    let count = SizedItems.count(replies) ?? 0
    guard count > 0, count < read.contexts.count else {
      complete(read.contexts, replies)
      return openReads.value.recycle(&read.contexts)
    }
    resubmit(read, from: count)
    complete(Array(read.contexts[..<count]), replies)
  }

  /// Resubmits the queries of a read request from index `first` on.
  private func resubmit(_ read: ReadRequest, from first: Int) {
    let contexts = Array(read.contexts[first...])
    let body = read.body
    let rest = body.dropFirst(SizedItems.offset(of: first, in: body.span))
    guard
      var buffer = try? Buffer(
        minimumCapacity: WireHeader.byteCount + rest.byteCount, sparingReserveOf: arena.pool)
    else {
      for context in contexts { host.complete(context, .notDone(.overloaded), RawSpan()) }
      return
    }
    buffer.appendZeros(WireHeader.byteCount)
    buffer.append(rest.span)
    pendingBytes += rest.byteCount
    append(ByteSlice(buffer.freeze()), contexts, isHere: read.isHere)
    host.scheduleIteration()
  }

  private func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    guard SizedItems.count(replies) == contexts.count else {
      for context in contexts { host.complete(context, .unknown, RawSpan()) }
      return
    }
    host.complete(contexts, replies)
  }

  /// Marks everything in flight for resending, in order, after a backoff: the receiver does not
  /// lead.
  func retryLater() {
    recheckAt = 0
    backoffUntil = host.now &+ RequestForwarder.backoff
    for index in inFlight.indices { inFlight[index].noteLost() }
    for index in reads.indices { reads[index].noteLost() }
  }

  /// Whether the oldest request to a peer has waited for half its retransmission timeout.
  func isSlow(at peer: NodeID) -> Bool {
    let sent =
      inFlight.first.map { ($0.sentTo, $0.timer) } ?? reads.first.map { ($0.sentTo, $0.timer) }
    guard let (route, timer) = sent, route == .peer(peer) else { return false }
    return timer.sinceSent(host.now) > Self.resendAfter(pendingBytes) / 2
  }

  /// Ends the backoff, because the local replica has learned of a leader.
  func leaderFound() {
    recheckAt = 0
    backoffUntil = 0
  }

  /// Handles a request that reached the log before an earlier one of its session.
  func outOfOrder(session: UInt64, expected: UInt64) {
    guard session == self.session, let first = inFlight.first else { return }
    if expected >= first.sequence { return retryLater() }
    // The replicas have evicted the session, so requests in flight may or may not be applied.
    let lost = inFlight
    inFlight = []
    self.session = host.randomID()
    nextSequence = 1
    for request in lost {
      completeAsUnknown(request)
      completeLate(request, RawSpan())
    }
  }

  /// Marks the requests sent to a peer for resending, because the connection to it was lost.
  func lost(_ peer: NodeID) {
    recheckAt = 0
    for index in inFlight.indices where inFlight[index].sentTo == .peer(peer) {
      inFlight[index].noteLost()
    }
    for index in reads.indices where reads[index].sentTo == .peer(peer) { reads[index].noteLost() }
  }

  /// Excludes a stall from the timeouts. A long query would otherwise be resent, and run again.
  func discountStall(lasting duration: UInt64) {
    let now = host.now
    for index in inFlight.indices { inFlight[index].timer.discount(duration, now: now) }
    for index in waiting.indices { waiting[index].timer.discount(duration, now: now) }
    for index in reads.indices { reads[index].timer.discount(duration, now: now) }
  }

  /// Completes the requests that have timed out.
  func timeOutRequests(now: UInt64) {
    let timeout = limits.timeoutNanoseconds
    // A completion may stop the host, which empties the list.
    for index in inFlight.indices
    where index < inFlight.count && inFlight[index].timer.sinceSubmitted(now) > timeout {
      let request = inFlight[index]
      if request.isWithdrawn { continue }
      inFlight[index].withdraw()
      completeAsUnknown(request)
    }
    while let request = waiting.first, request.timer.sinceSubmitted(now) > timeout {
      waiting.removeFirst()
      pendingBytes -= request.pendingBytes
      for context in request.contexts {
        host.complete(context, .notDone(.noLeader), RawSpan())
      }
    }
    while let read = reads.first, read.timer.sinceSubmitted(now) > timeout {
      reads.removeFirst()
      pendingBytes -= read.pendingBytes
      for context in read.contexts { host.complete(context, .notDone(.noLeader), RawSpan()) }
    }
  }

  private func completeAsUnknown(_ request: WriteRequest) {
    if request.isWithdrawn { return }
    pendingBytes -= request.pendingBytes
    recheckAt = 0
    for context in request.contexts { host.complete(context, .unknown, RawSpan()) }
  }

  /// Completes everything that is pending, because the node stops.
  func stop() {
    if !openWrites.value.isEmpty { sealWrites() }
    if !openReads.value.isEmpty { sealReads() }
    let (sent, unsent, unanswered) = (inFlight, waiting, reads)
    inFlight = []
    waiting = []
    reads = []
    for request in sent { completeAsUnknown(request) }
    pendingBytes = 0
    for request in unsent {
      for context in request.contexts { host.complete(context, .notDone(.stopping), RawSpan()) }
    }
    for read in unanswered {
      for context in read.contexts { host.complete(context, .notDone(.stopping), RawSpan()) }
    }
  }
}

import CycladesPaxos
import CycladesTransport

/// Where a courier can hand its requests over right now.
enum Route: Equatable {
  /// This node leads the group.
  case here
  /// That node is believed to lead, and the way to it is open.
  case peer(NodeID)
  /// Nobody to hand them to.
  case nowhere
}

/// What a courier needs of its host.
protocol CourierHost: AnyObject {
  var pool: BufferPool { get }
  /// Nanoseconds of a clock that never goes back.
  var now: UInt64 { get }
  /// A random number that is not 0.
  func randomName() -> UInt64
  func route(to group: Int) -> Route
  /// Hands a request to this node's own replica; false when it does not lead.
  func lead(_ request: WriteRequest, group: Int) -> Bool
  /// Hands a query to this node's own replica; false when it does not lead.
  func lead(_ query: ReadRequest, group: Int) -> Bool
  /// Hands a query to this node's own replica, whoever leads; false when it cannot answer.
  func readHere(_ query: ReadRequest, group: Int) -> Bool
  func send(_ frame: Bytes, to peer: NodeID)
  func header(_ kind: WireHeader.Kind, group: Int, bodyByteCount: Int) -> WireHeader
  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan)
  /// As many replies, `{ u32 size, bytes }` each, as contexts: all of them are done.
  func complete(_ contexts: [RequestContext], _ replies: RawSpan)
  /// Tells what became of a command whose outcome was unknown; see `BatchDelegate`.
  func settle(_ context: RequestContext, _ reply: RawSpan)
  /// So many bytes of commands were copied.
  func copied(_ byteCount: Int)
  /// Has another turn follow at once.
  func addTurn()
  /// Has the replies so far leave before the turn ends.
  func sendNow()
}

/// What gathers during a turn for one request: the items, and who waits for their answers.
private struct Gathering: ~Copyable {
  /// Bytes left free before the first item, for headers.
  let prefix: Int
  private var builder: RequestBuilder?
  private(set) var contexts: [RequestContext] = []
  /// The sizes of the last two requests, of which one may have been a vanguard: the next is likely to be as large.
  private var sizes = (0, 0)

  init(prefix: Int) { self.prefix = prefix }

  var isEmpty: Bool { contexts.isEmpty }

  /// Adds an item of `size` bytes; returns the bytes gathered so far.
  mutating func append(
    _ context: RequestContext, _ size: Int, _ encode: (UnsafeMutableRawPointer) -> Void,
    pool: BufferPool
  ) throws(TransportError) -> Int {
    if contexts.isEmpty {
      builder = try RequestBuilder(prefix: prefix, capacity: max(sizes.0, sizes.1), pool: pool)
    }
    let gathered = unsafe try builder!.append(size, encode)
    contexts.append(context)
    return gathered
  }

  /// Ends the gathering; whoever waits has been taken from `contexts`.
  mutating func take(_ limits: HostLimits) -> RequestBuilder {
    let taken = builder.take()!
    sizes = (sizes.1, min(taken.byteCount, 2 * limits.requestBytesTarget))
    // Room for as many as the last time, so that they are not moved again and again.
    let room = min(contexts.count, 1024)
    contexts = []
    contexts.reserveCapacity(room)
    return taken
  }
}

/// Carries what this node submits to one group to the group's leader, and brings the answers back.
///
/// Commands gather during a turn and leave as one request. Requests are numbered when they first
/// leave, and the replicas apply them in that order and once each, so a request may be sent again to
/// whoever leads next without asking what became of it. A request that never left can be refused for
/// certain. One that left can only be "unknown" when patience is over. Then it is withdrawn, and what is in its
/// place is carried on until the answer says what became of it; queries wait for that, so who asks this node
/// next gets an answer that holds.
final class Courier {
  private unowned let host: any CourierHost
  private let group: Int
  private let node: NodeID
  private let limits: HostLimits

  private var session: UInt64
  private var nextSequence: UInt64 = 1
  /// Begins with a number that no earlier life of this node used: a leader may still be about to answer one.
  private var nextReadID: UInt64

  private let openWrites = Guarded(Gathering(prefix: Courier.prefix))
  private let openReads = Guarded(Gathering(prefix: WireHeader.byteCount))

  private var waiting: [WriteRequest] = []
  private var inFlight: [WriteRequest] = []
  private var reads: [ReadRequest] = []
  private(set) var pendingBytes = 0
  /// Nothing is sent before then: whoever was asked last does not know the leader either.
  private var heldBackUntil: UInt64 = 0
  /// Before then nothing is to be done unless something new was gathered: all that is under way was
  /// with the leader a moment ago.
  private var restsUntil: UInt64 = 0

  /// With `byteCount` pending, a request unanswered for this long, in nanoseconds, is sent again: its
  /// way may have been lost. A large one gets the time that slow disks and networks need for it.
  private static func resendAfter(_ byteCount: Int) -> UInt64 {
    1_000_000_000 + UInt64(byteCount) * 100
  }

  /// How often to look whether another leads, where nothing else gives cause to: a node has many groups
  /// with something under way, and tens of thousands of turns a second.
  private static let rest: UInt64 = 1_000_000
  /// How long to wait after being turned away.
  private static let holdBack: UInt64 = 5_000_000
  static let prefix = WireHeader.byteCount + RequestHeader.byteCount

  init(group: Int, node: NodeID, limits: HostLimits, host: any CourierHost) {
    self.group = group
    self.node = node
    self.limits = limits
    self.host = host
    session = host.randomName()
    nextReadID = host.randomName()
  }

  /// Whether nothing is gathered, waiting or in flight.
  var isIdle: Bool {
    openWrites.value.isEmpty && openReads.value.isEmpty && waiting.isEmpty && inFlight.isEmpty
      && reads.isEmpty
  }

  /// Adds a command of `size` bytes to what leaves at the end of the turn; a refusal, or `nil`.
  func write(
    _ context: RequestContext, _ size: Int, _ encode: (UnsafeMutableRawPointer) -> Void
  ) -> Refusal? {
    unsafe gather(context, size, encode, in: openWrites) { sealWrites() }
  }

  /// Adds a large command, which leaves in a request of its own; a refusal, or `nil`.
  func write(_ context: RequestContext, _ command: KeptCommand) -> Refusal? {
    if let refusal = refusal(ofByteCount: command.byteCount) { return refusal }
    if !openWrites.value.isEmpty { sealWrites() }
    let request = WriteRequest(command, context, submittedAt: host.now)
    pendingBytes += request.pendingBytes
    waiting.append(request)
    restsUntil = 0
    return nil
  }

  /// Adds a query of `size` bytes to what leaves at the end of the turn; a refusal, or `nil`.
  func read(
    _ context: RequestContext, _ size: Int, _ encode: (UnsafeMutableRawPointer) -> Void
  ) -> Refusal? {
    unsafe gather(context, size, encode, in: openReads) { sealReads() }
  }

  /// As `read`, for a query that this node's own replica is to answer.
  func readHere(
    _ context: RequestContext, _ size: Int, _ encode: (UnsafeMutableRawPointer) -> Void
  ) -> Refusal? {
    if !openReads.value.isEmpty { sealReads() }
    let refusal = unsafe gather(context, size, encode, in: openReads) {}
    if refusal == nil { sealReads(isHere: true) }
    return refusal
  }

  private func gather(
    _ context: RequestContext, _ size: Int, _ encode: (UnsafeMutableRawPointer) -> Void,
    in open: borrowing Guarded<Gathering>, seal: () -> Void
  ) -> Refusal? {
    if let refusal = refusal(ofByteCount: size) { return refusal }
    do {
      let gathered = unsafe try open.value.append(context, size, encode, pool: host.pool)
      pendingBytes += size + 4
      if gathered >= limits.requestBytesTarget { seal() }
      return nil
    } catch {
      return .overloaded
    }
  }

  private func refusal(ofByteCount size: Int) -> Refusal? {
    if size > limits.commandBytesMax { return .tooLarge }
    return pendingBytes + size > limits.requestBytesPendingMax ? .overloaded : nil
  }

  /// Makes the commands so far a request of their own, which is answered first.
  func sealVanguard() {
    if openWrites.value.isEmpty { return }
    sealWrites()
    waiting.last?.isVanguard = true
  }

  private func sealWrites() {
    let contexts = openWrites.value.contexts
    let builder = openWrites.value.take(limits)
    let count = builder.count
    let size = builder.byteCount - WireHeader.byteCount
    host.copied(builder.copiedBytes)
    let header = RequestHeader(
      size: size, count: count, session: session, sequence: 1, floor: 1, origin: node.rawValue)
    let frame = unsafe builder.finish {
      unsafe header.store($0 + WireHeader.byteCount)
    }
    waiting.append(WriteRequest(frame, count, contexts, submittedAt: host.now))
    restsUntil = 0
  }

  private func sealReads(isHere: Bool = false) {
    let contexts = openReads.value.contexts
    let builder = openReads.value.take(limits)
    append(unsafe builder.finish { _ in }, contexts, isHere: isHere)
  }

  private func append(_ frame: Bytes, _ contexts: [RequestContext], isHere: Bool) {
    let read = ReadRequest(frame, contexts, id: nextReadID, isHere: isHere, submittedAt: host.now)
    reads.append(read)
    nextReadID &+= 1
    restsUntil = 0
  }

  /// Sends what can be sent; called at the end of every turn in which anything may have changed.
  ///
  /// - Parameter isGathering: whether commands had better wait for the end of the log's write; queries
  ///   never do.
  func dispatch(isGathering: Bool = false) {
    let hasWrites = !isGathering && !openWrites.value.isEmpty
    let hasReads = !openReads.value.isEmpty
    if !hasWrites, !hasReads, host.now < restsUntil { return }
    if hasWrites { sealWrites() }
    if hasReads { sealReads() }
    restsUntil = 0
    let route = host.route(to: group)
    if route == .nowhere || host.now < heldBackUntil { return }
    guard resend(route) else { return }
    var weight = inFlight.reduce(0) { $0 + $1.weight }
    while !isGathering && !waiting.isEmpty && weight < 16 * limits.requestsInFlightMax {
      let request = waiting[0]
      weight += request.weight
      request.sequence = nextSequence
      guard hand(over: request, to: route) else { return }
      nextSequence += 1
      waiting.removeFirst()
      inFlight.append(request)
    }
    // They are withdrawn in the order in which they left.
    if inFlight.first?.isWithdrawn == true { return }
    let resendAfter = Courier.resendAfter(pendingBytes)
    for read in reads {
      let way = read.isHere ? .here : route
      guard read.sentTo != way || host.now &- read.sentAt > resendAfter else { continue }
      guard hand(over: read, to: way) || read.isHere else { return }
    }
    if waiting.isEmpty { restsUntil = host.now &+ Courier.rest }
  }

  /// Sends everything in flight again, in order, when the leader changed or an answer is overdue; false
  /// when it could not.
  private func resend(_ route: Route) -> Bool {
    guard let first = inFlight.first else { return true }
    let overdue = host.now &- first.sentAt > Courier.resendAfter(pendingBytes)
    if !overdue && inFlight.allSatisfy({ $0.sentTo == route }) { return true }
    return inFlight.allSatisfy { hand(over: $0, to: route) }
  }

  private func hand(over request: WriteRequest, to route: Route) -> Bool {
    if !request.hasLeft {
      guard let copiedBytes = request.build(host.pool) else { return false }
      host.copied(copiedBytes)
      let floor = inFlight.first?.sequence ?? request.sequence
      request.frame.stamp(
        RequestHeader(
          size: request.frame.byteCount - WireHeader.byteCount, count: request.count,
          session: session, sequence: request.sequence, floor: floor, origin: node.rawValue))
    }
    switch route {
    case .here:
      guard host.lead(request, group: group) else { return false }
    case .peer(let peer):
      if request.hasLeft { host.copied(request.frame.byteCount) }
      guard
        forward(
          request.frame, .request, request.count, request.sequence, copy: request.hasLeft, to: peer)
      else { return false }
    case .nowhere: return false
    }
    request.noteSent(route, at: host.now)
    return true
  }

  private func hand(over read: ReadRequest, to route: Route) -> Bool {
    switch route {
    case .here:
      guard read.isHere ? host.readHere(read, group: group) : host.lead(read, group: group)
      else { return false }
    case .peer(let peer):
      guard forward(read.frame, .query, read.contexts.count, read.id, copy: read.hasLeft, to: peer)
      else {
        return false
      }
    case .nowhere: return false
    }
    read.noteSent(route, at: host.now)
    return true
  }

  private func forward(
    _ frame: Bytes, _ kind: WireHeader.Kind, _ count: Int, _ token: UInt64, copy: Bool,
    to peer: NodeID
  ) -> Bool {
    guard let frame = copy ? try? Bytes(copying: frame.span, in: host.pool) : frame else {
      return false
    }
    var header = host.header(
      kind, group: group, bodyByteCount: frame.byteCount - WireHeader.byteCount)
    header.count = UInt32(count)
    header.token = token
    if kind == .query { header.flags = Frames.takesParts }
    frame.seal(&header)
    host.send(frame, to: peer)
    return true
  }
}

// MARK: - Answers

extension Courier {
  /// The replies to a request arrived. A repeated answer finds nobody waiting.
  func answered(session: UInt64, sequence: UInt64, replies: RawSpan) {
    guard session == self.session,
      let position = inFlight.firstIndex(where: { $0.sequence == sequence })
    else { return }
    let request = inFlight.remove(at: position)
    pendingBytes -= request.pendingBytes
    if request.isWithdrawn {
      settle(request, replies)
      // Queries may have waited for it.
      host.addTurn()
    } else {
      complete(request.contexts, replies)
      if request.isVanguard { host.sendNow() }
    }
  }

  /// Tells those who heard "unknown" what became of their commands; without replies, nothing did.
  private func settle(_ request: WriteRequest, _ replies: RawSpan) {
    guard SizedItems.count(replies) == request.contexts.count else {
      for context in request.contexts { host.settle(context, RawSpan()) }
      return
    }
    var next = 0
    _ = SizedItems.forEach(replies) { reply in
      host.settle(request.contexts[next], reply)
      next += 1
    }
  }

  /// The replies to a query arrived, or only the first of them where they are long.
  func answered(read id: UInt64, replies: RawSpan) {
    guard let position = reads.firstIndex(where: { $0.id == id }) else { return }
    let read = reads.remove(at: position)
    pendingBytes -= read.pendingBytes
    let count = SizedItems.count(replies) ?? 0
    guard count > 0, count < read.contexts.count else { return complete(read.contexts, replies) }
    ask(again: read, from: count)
    complete(Array(read.contexts[..<count]), replies)
  }

  /// Asks anew for what a query has from an item on.
  private func ask(again read: ReadRequest, from first: Int) {
    let contexts = Array(read.contexts[first...])
    let rest = read.body.slice(
      SizedItems.offset(of: first, in: read.body.span)..<read.body.byteCount)
    guard
      var buffer = try? Buffer(
        minimumCapacity: WireHeader.byteCount + rest.byteCount, sparingReserveOf: host.pool)
    else {
      for context in contexts { host.complete(context, .notDone(.overloaded), RawSpan()) }
      return
    }
    buffer.appendZeros(WireHeader.byteCount)
    buffer.append(rest.span)
    pendingBytes += rest.byteCount
    append(buffer.freeze(), contexts, isHere: read.isHere)
    host.addTurn()
  }

  private func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    guard SizedItems.count(replies) == contexts.count else {
      for context in contexts { host.complete(context, .unknown, RawSpan()) }
      return
    }
    host.complete(contexts, replies)
  }

  /// The one that was asked does not lead: ask again, in order, when there is a better idea.
  func turnedAway() {
    restsUntil = 0
    heldBackUntil = host.now &+ Courier.holdBack
    for request in inFlight { request.noteLost() }
    for read in reads { read.noteLost() }
  }

  /// This node's replica heard who leads: whoever waits after being turned away need not any more.
  func leaderFound() {
    restsUntil = 0
    heldBackUntil = 0
  }

  /// A request came to be applied before an earlier one of its session.
  func tooEarly(session: UInt64, expected: UInt64) {
    guard session == self.session, let first = inFlight.first else { return }
    if expected >= first.sequence { return turnedAway() }
    // The replicas have forgotten the session: what is in flight may or may not have been applied.
    let lost = inFlight
    inFlight = []
    self.session = host.randomName()
    nextSequence = 1
    for request in lost {
      withdraw(request)
      settle(request, RawSpan())
    }
  }

  /// The way to a peer was lost, and with it perhaps what was sent on it.
  func lost(_ peer: NodeID) {
    restsUntil = 0
    for request in inFlight where request.sentTo == .peer(peer) { request.noteLost() }
    for read in reads where read.sentTo == .peer(peer) { read.noteLost() }
  }

  /// Answers those who have waited long enough.
  func expire() {
    let now = host.now
    let patience = limits.patienceNanoseconds
    for request in inFlight where now &- request.submittedAt > patience { withdraw(request) }
    while let request = waiting.first, now &- request.submittedAt > patience {
      waiting.removeFirst()
      pendingBytes -= request.pendingBytes
      for context in request.contexts {
        host.complete(context, .notDone(.noLeader), RawSpan())
      }
    }
    while let read = reads.first, now &- read.submittedAt > patience {
      reads.removeFirst()
      pendingBytes -= read.pendingBytes
      for context in read.contexts { host.complete(context, .notDone(.noLeader), RawSpan()) }
    }
  }

  private func withdraw(_ request: WriteRequest) {
    if request.isWithdrawn { return }
    pendingBytes -= request.pendingBytes
    request.withdraw()
    restsUntil = 0
    for context in request.contexts { host.complete(context, .unknown, RawSpan()) }
  }

  /// Tells everybody who waits that this node stops.
  func stop() {
    if !openWrites.value.isEmpty { sealWrites() }
    if !openReads.value.isEmpty { sealReads() }
    let (sent, unsent, unanswered) = (inFlight, waiting, reads)
    inFlight = []
    waiting = []
    reads = []
    for request in sent { withdraw(request) }
    pendingBytes = 0
    for request in unsent {
      for context in request.contexts { host.complete(context, .notDone(.stopping), RawSpan()) }
    }
    for read in unanswered {
      for context in read.contexts { host.complete(context, .notDone(.stopping), RawSpan()) }
    }
  }
}

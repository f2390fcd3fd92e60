import CycladesState
import CycladesTransport

/// The slot of a call or message at its shard's leader, from its arrival until its commit.
///
/// Unchecked: `MethodWorkers` hands it to a worker and back. Meanwhile the reactor uses only `call`
/// and `bottleneck`.
final class Work: @unchecked Sendable {
  struct Call {
    let id: CallID
    let origin: NodeID
    let receivedAt: Instant
    /// See `CallRecord.isRetry`.
    var isRetry: Bool
    /// Whether its commit is in a batch.
    var isCommitting = false
  }

  /// What most calls lack. Apart, so that fewer cache lines move between the threads.
  private final class Extras {
    var message: Message?
    var callers: [ActorAddress] = []
    var trace: [String: String] = [:]
    var permit: SuspectPermit?
    var identity: CallIdentity?
  }

  /// `nil` for a message.
  var call: Call?
  private var invocation = SmallBytes.empty
  private var extras: Extras?
  /// The actor whose full mailbox the method has fed.
  var bottleneck: ActorAddress?
  /// In a `WorkQueue`.
  var next: Work?

  /// Set when the method starts.
  var activation: Activation?
  /// An encoded `CallResult`.
  var result = SmallBytes.empty
  var hasFailed = false
  /// Whether the failure is not the fault of this call or message; see `ActorResultHandler`.
  var isExcused = false
  var state: StateChange?
  var effects: TurnEffects?
  var indexChange: IndexChange?
  /// Of the result and those three.
  var byteCount = 0
  var blame: Turn.Blame?
  /// Whether it counts in `Activation.uncommittedCount`.
  var changesActor = false
  /// Whether its commit stores or removes the state, which wakes watchers.
  var changesState = false
  /// Whether a task that was given up may still read it, so that it cannot be reused.
  var isAbandoned = false

  var hasChanges: Bool { state != nil || effects != nil || indexChange != nil }
  var message: Message? { extras?.message }
  var callers: [ActorAddress] { extras?.callers ?? [] }
  var trace: [String: String] { extras?.trace ?? [:] }
  var identity: CallIdentity? { extras?.identity }
  var key: CallKey? { extras?.identity?.key }
  var clientCall: CallID? { extras?.identity?.client?.id }

  func begin(_ record: borrowing CallRecord, from origin: NodeID, at now: Instant) {
    call = Call(id: record.id, origin: origin, receivedAt: now, isRetry: record.isRetry)
    invocation.assign(record.invocation)
    if record.callers.isEmpty, record.trace.isEmpty { return }
    extras = Extras()
    extras?.callers = record.callers
    extras?.trace = record.trace
  }

  /// Replaces the invocation with the one that it wraps, if any.
  ///
  /// - Parameter renames: See `CallKey.findAliases`.
  func unwrapIdentity(renames: [String: [String]]?) -> CallIdentity? {
    guard case (var identity, let offset)? = invocation.withBytes({ CallIdentity.unwrap($0) })
    else {
      return nil
    }
    if let renames { identity.key?.findAliases(in: renames) }
    invocation = invocation[offset..<invocation.count]
    if identity.key != nil { identity.key?.digest = arguments.digest }
    if extras == nil { extras = Extras() }
    extras?.identity = identity
    if identity.client?.isRetry == true { call?.isRetry = true }
    return identity
  }

  /// The idempotency key under which the result is to be kept.
  var keptKey: CallKey? { key.flatMap { $0.keeps(CallResult(decoding: result)) ? $0 : nil } }

  func begin(_ message: Message, _ permit: SuspectPermit?) {
    invocation = SmallBytes(Reply.bytes(message.invocation.append))
    extras = Extras()
    extras?.message = message
    extras?.permit = permit
  }

  func returnPermit() { extras?.permit = nil }

  func fail(_ failure: CallResult) {
    result = failure.encoded
    byteCount = result.count
    hasFailed = true
    state = nil
    effects = nil
  }

  fileprivate func reset() {
    call = nil
    extras = nil
    if invocation.count > 1024 { invocation = .empty }
    bottleneck = nil
    activation = nil
    result = .empty
    hasFailed = false
    isExcused = false
    effects = nil
    blame = nil
  }

  // MARK: The invocation

  private func number(at offset: Int) -> Int {
    invocation.withBytes { Int($0.littleEndianInteger(at: offset, as: UInt32.self)!) }
  }

  private var methodEnd: Int { 4 + number(at: 0) }
  var methodName: SmallBytes { invocation[4..<methodEnd] }
  var method: String {
    methodName.withBytes { String(decoding: [UInt8](copying: $0), as: UTF8.self) }
  }
  /// Whether it runs no method of the app, whose names all end with their labels.
  var isBuiltIn: Bool {
    let last = methodEnd - 1
    return invocation.withBytes { $0.littleEndianInteger(at: last, as: UInt8.self) }
      != UInt8(ascii: ")")
  }

  var argumentCount: Int { number(at: methodEnd) }
  var arguments: Arguments {
    Arguments(count: argumentCount, bytes: invocation[methodEnd + 4..<invocation.count])
  }

  /// Keeps the caller from trying another node, if the run has caused a crash and cannot commit.
  var replyAfterCrash: NodeMessage? {
    guard let call, let blame else { return nil }
    let result = CallResult.failure(
      blame == .trapped ? .trapped : .crashed, .unknown, "a node crashed during \(method)")
    return .answer(call.id, result.encoded, isFinal: true)
  }
}

extension [Work] {
  /// Begins to cache them all, so that the misses overlap.
  func prefetchAll() {
    for index in indices { prefetch(ObjectIdentifier(self[index]), byteCount: 256) }
  }
}

/// A linked list, so that an actor's queue needs no memory and moves between threads at once.
struct WorkQueue {
  private(set) var first: Work?
  private var last: Work?

  var isEmpty: Bool { first == nil }

  mutating func append(_ work: Work) {
    if let last { last.next = work } else { first = work }
    last = work
  }

  mutating func prepend(_ other: WorkQueue) {
    guard let end = other.last else { return }
    end.next = first
    first = other.first
    last = last ?? end
  }

  mutating func popFirst() -> Work? {
    guard let work = first.take() else { return nil }
    first = work.next.take()
    if first == nil { last = nil }
    return work
  }

  /// Removes and returns the matching ones. Both queues keep their order.
  mutating func extract(where isTaken: (Work) -> Bool) -> WorkQueue {
    var (rest, taken) = (exchange(&self, with: WorkQueue()), WorkQueue())
    while let work = rest.popFirst() {
      if isTaken(work) { taken.append(work) } else { append(work) }
    }
    return taken
  }

  /// Unlinks one at a time, because releasing a long list would overflow the stack.
  mutating func removeAll() { while popFirst() != nil {} }
}

/// A reactor's free slots.
struct WorkPool {
  private var free: [Work] = []

  private static let countMax = 4096

  mutating func take() -> Work { free.popLast() ?? Work() }

  mutating func release(_ work: Work) {
    work.returnPermit()
    guard !work.isAbandoned, free.count < Self.countMax else { return }
    work.reset()
    free.append(work)
  }
}

import CycladesState
import CycladesTransport
import DequeModule

/// A call that a leader has accepted.
final class IncomingCall {
  var request: Request
  let origin: NodeID
  let receivedAt: Instant
  /// Whether its commit was proposed.
  var isCommitting = false

  init(_ request: Request, from origin: NodeID, at now: Instant) {
    (self.request, self.origin, receivedAt) = (request, origin, now)
  }
}

/// An actor in memory at the leader of its shard.
final class Activation {
  /// A call or message, from the start of its method until it is answered.
  final class Work {
    let number: UInt64
    let turn: Turn
    /// `nil` for a message.
    let call: IncomingCall?
    let message: Message?
    let startedAt: Instant
    var probedAt: Instant
    /// `nil` once the method has ended.
    var task: MethodWorkers.Worker?
    var permit: SuspectPermit?
    /// The actor whose full mailbox the method has fed.
    var bottleneck: ActorAddress?

    init(_ run: MethodRun, _ call: IncomingCall?, _ message: Message?, at now: Instant) {
      (number, turn, self.call, self.message) = (run.number, run.turn, call, message)
      (startedAt, probedAt) = (now, now)
    }

    var retryKey: OverdueRuns.Key {
      .init(actor: turn.actor, method: turn.method, message: message?.number)
    }

    /// Keeps the caller from trying another node, if the run has caused a crash and cannot commit.
    var replyAfterCrash: NodeMessage? {
      guard let call, let blame = turn.blame else { return nil }
      let result = CallResult.failure(
        blame == .trapped ? .trapped : .crashed, .unknown, "a node crashed during \(turn.method)")
      return .answer(call.request.key, result.encoded, isFinal: true)
    }
  }

  let actor: ActorAddress
  /// `nil` if the next run has to load the state.
  var instance: (any AnyObject & Sendable)?
  var queue = Deque<IncomingCall>()
  var work: Work?
  /// Calls and messages take turns.
  var prefersMessage = false
  var retries = MessageRetries()
  /// Whether its leader watches `retries`.
  var isBackingOff = false

  init(_ actor: ActorAddress) { self.actor = actor }

  var isIdle: Bool { work == nil && queue.isEmpty && !isBackingOff }
}

/// The activations of a shard, in two generations, so that eviction costs a call nothing.
struct Activations {
  private var recent: [ActorAddress: Activation] = [:]
  private var older: [ActorAddress: Activation] = [:]
  private var agedAt: Instant
  /// How many were busy when the generation began.
  private var keptCount = 0

  init(at now: Instant) { agedAt = now }

  var count: Int { recent.count + older.count }

  subscript(actor: ActorAddress) -> Activation? { recent[actor] ?? older[actor] }

  mutating func use(_ actor: ActorAddress) -> Activation {
    if let activation = recent[actor] { return activation }
    let activation = older.removeValue(forKey: actor) ?? Activation(actor)
    recent[actor] = activation
    return activation
  }

  /// Evicts the idle ones that were not used for a whole generation.
  mutating func evictIfDue(at now: Instant, after timeout: Duration, countMax: Int) {
    guard now - agedAt >= timeout || recent.count - keptCount > countMax / 2 else { return }
    (recent, older, agedAt) = (older.filter { !$0.value.isIdle }, recent, now)
    keptCount = recent.count
  }
}

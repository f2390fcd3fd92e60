typealias CallResult = Result<StoreReply, StoreClientError>

/// One command, from its submission until the caller has a result.
///
/// A call may be sent several times. A refusal (MOVED, CLUSTERDOWN, TRYAGAIN ...) guarantees that
/// the attempt had no effect; a lost connection or `UNKNOWNOUTCOME` leaves that open. After such an
/// attempt, a call with a sequence number is retried under the same number, which the shard
/// deduplicates, and a read is simply retried. Any other call fails with an unknown outcome.
///
/// Unchecked: its caller makes it and sets `caller`. From then on it is isolated to the client's
/// actor.
final class Call: @unchecked Sendable {
  /// The effect of a call, which determines whether it can be retried.
  enum Effect {
    /// Read-only: can always be retried.
    case none
    /// Writes keys of one shard. It carries a sequence number, which makes retries idempotent.
    case numbered
    /// Anything else: not retried once it may have run.
    case other
  }

  let command: StoreCommand
  var route: Route
  /// The one node that a command without keys is meant for.
  let node: NodeAddress?
  /// The commands that share this call; `command` is then the first of them.
  var group: CallGroup?
  /// Who gets the result: a suspended task, or a closure that runs on the actor.
  var caller: Caller?
  var handler: ((CallResult) -> Void)?

  /// Its position in the client's list of pending calls, and when it times out, once it has begun.
  var index: Int?
  var deadline: ContinuousClock.Instant?
  /// The number of commands that it began with.
  var weight = 1
  /// Its session and sequence number, which all attempts share.
  var number: SessionNumber?
  /// Whether it has commands of a pipeline.
  var isPipelined = false
  /// The number of earlier calls of its pipeline that it waits for, and the calls that wait for it.
  var awaitedCount = 0
  var successors: [Call] = []
  /// Whether an attempt had an unknown outcome.
  var mayHaveRun = false
  /// Whether an attempt waits for its reply.
  var isInFlight = false
  /// Whether its task was cancelled, which the actor may learn before the call begins.
  var isCancelled = false
  /// Whether its callers have been told that the reply is late; see `Caller`.
  private var isLate = false
  private(set) var isComplete = false
  /// The offset in its connection's output stream at which its request ends.
  var requestEnd = 0
  /// The number of times it was redirected by MOVED.
  var redirections = 0
  /// When to send it again.
  var retryAt: ContinuousClock.Instant?

  /// The prefix of a command that should cover all shards. Without it, a node answers a cluster
  /// client only for the shards that it leads.
  private static let toAllShards = StoreCommand("CYCLADES", "ALL")

  init(_ command: StoreCommand, _ route: Route, at node: NodeAddress? = nil) {
    self.node = node
    self.command = command
    self.route = route
  }

  var effect: Effect { route.effect }

  var name: String { command.shortName }

  /// Whether it runs a script that may write. A script's writes persist even if it then fails.
  var runsScript: Bool { ["EVAL", "EVALSHA", "FCALL"].contains(name.uppercased()) }

  /// Whether it may be sent again, given what is known about earlier attempts.
  var mayRetry: Bool { !mayHaveRun || effect != .other }

  /// Holds it back until another call has completed. Call this before it begins.
  func wait(for earlier: Call?) {
    guard let earlier, !earlier.isComplete, earlier.successors.last !== self else { return }
    earlier.successors.append(self)
    awaitedCount += 1
  }

  func makeCancellable() {
    if exchange(&isLate, with: true) { return }
    caller?.makeCancellable(self)
    guard let group else { return }
    for index in group.members.indices { group.members[index].caller?.makeCancellable(self) }
  }

  func complete(_ result: CallResult) {
    isComplete = true
    caller.take()?.resume(result)
    handler.take()?(result)
  }

  /// Appends the encoded request for the next attempt.
  func append(to bytes: inout [UInt8]) {
    if let number {
      // The floor belongs to the shard's current session. For an earlier session, acknowledge
      // nothing.
      let floor = number.session == number.shard.session ? number.shard.floor : number.first
      RequestEncoding.appendOnceHead(
        group?.transactionWordCount ?? command.wordCount, session: number.session,
        sequence: number.sequence, floor: floor, to: &bytes)
      if let group { return group.appendTransaction(to: &bytes) }
    } else if let group {
      return group.appendReads(to: &bytes)
    } else if route.concernsAllShards {
      RequestEncoding.appendHead(Self.toAllShards.wordCount + command.wordCount, to: &bytes)
      bytes += Self.toAllShards.encoded.array
    } else {
      RequestEncoding.appendHead(command.wordCount, to: &bytes)
    }
    command.encoded.withSpan { bytes.append(span: $0) }
  }
}

/// A call's sequence number within a session.
struct SessionNumber {
  let shard: ShardView
  let session: UInt64
  /// The sequence number of the session's first command.
  let first: UInt64
  let sequence: UInt64
}

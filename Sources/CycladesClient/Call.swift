/// One command, from its submission until the caller has a result.
///
/// A call may be sent several times. A refusal (MOVED, CLUSTERDOWN, TRYAGAIN ...) guarantees that
/// the attempt had no effect; a lost connection or `UNKNOWNOUTCOME` leaves that open. After such an
/// attempt, a call with a sequence number is retried under the same number, which the shard
/// deduplicates, and a read is simply retried. Any other call fails with an unknown outcome.
///
/// Isolated to its client's actor.
final class Call {
  /// The effect of a call, which determines whether it can be retried.
  enum Effect {
    /// Read-only: can always be retried.
    case none
    /// Writes keys of one slot. It carries a sequence number, which makes retries idempotent.
    case numbered
    /// Anything else: not retried once it may have run.
    case other
  }

  let id: UInt64
  /// The encoded words of the command, and their count.
  let body: [UInt8]
  let wordCount: Int
  /// The slot of its keys; `nil` when any node will do.
  let slot: Int?
  let effect: Effect
  let deadline: ContinuousClock.Instant
  let name: String

  /// Its session and sequence number, which all attempts share.
  var number: SessionNumber?
  /// Whether an attempt had an unknown outcome.
  var mayHaveRun = false
  /// The connection that it is in flight on, and when it was sent.
  weak var link: NodeLink?
  var sentAt: ContinuousClock.Instant?
  /// The offset in that connection's output stream at which its request ends.
  var requestEnd = 0
  /// The number of times it was redirected by MOVED.
  var redirections = 0
  /// When to send it again.
  var retryAt: ContinuousClock.Instant?
  private var completion: ((Result<StoreReply, StoreClientError>) -> Void)?

  /// The prefix of a command that should cover all shards. Without it, a node answers a cluster
  /// client only for the shards that it leads.
  static let toAllShards = ["CYCLADES", "ALL"].map { Array($0.utf8) }

  init(
    id: UInt64, words: [[UInt8]], slot: Int?, effect: Effect,
    deadline: ContinuousClock.Instant,
    completion: @escaping (Result<StoreReply, StoreClientError>) -> Void
  ) {
    self.id = id
    body = RequestEncoding.words(words)
    wordCount = words.count
    let isForAll = words.count > 2 && words.starts(with: Call.toAllShards)
    name = String(decoding: words[isForAll ? 2 : 0].prefix(64), as: UTF8.self)
    self.slot = slot
    self.effect = effect
    self.deadline = deadline
    self.completion = completion
  }

  var isComplete: Bool { completion == nil }

  /// Whether it runs a script that may write. A script's writes persist even if it then fails.
  var runsScript: Bool { ["EVAL", "EVALSHA", "FCALL"].contains(name.uppercased()) }

  /// Whether it may be sent again, given what is known about earlier attempts.
  var mayRetry: Bool { !mayHaveRun || effect != .other }

  func complete(_ result: Result<StoreReply, StoreClientError>) {
    completion?(result)
    completion = nil
  }

  /// Appends the encoded request for the next attempt.
  func append(to bytes: inout [UInt8]) {
    guard let number else {
      RequestEncoding.appendHead(wordCount, to: &bytes)
      bytes += body
      return
    }
    RequestEncoding.appendHead(wordCount + 5, to: &bytes)
    RequestEncoding.append("CYCLADES", to: &bytes)
    RequestEncoding.append("ONCE", to: &bytes)
    RequestEncoding.append(String(number.session), to: &bytes)
    RequestEncoding.append(String(number.sequence), to: &bytes)
    // The floor belongs to the shard's current session. For an earlier session, acknowledge
    // nothing.
    let floor = number.session == number.shard.session ? number.shard.floor : number.first
    RequestEncoding.append(String(floor), to: &bytes)
    bytes += body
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

import CycladesReplication
import CycladesStore

/// Collects the partial replies of a command that spans shards on the cluster port.
///
/// Each part is linearizable, but the command as a whole is not atomic.
final class Gather {
  /// One shard's share of the command.
  struct Part {
    var pending: PendingCommand
    /// The zero-based indices of the command's keys that this shard owns.
    var keys: [Int]
  }

  var parts: [Part]
  private var join: ReplyJoin
  private var outstanding: Int
  private var done = 0
  /// The first outcome other than done; unknown outranks any refusal.
  private var failure: Outcome?
  /// The TRYAGAIN reply of a shard that refused its part during a split.
  private var refusal: [UInt8]?

  init(_ join: ReplyJoin, parts: [Part]) {
    self.join = join
    self.parts = parts
    outstanding = parts.count
  }

  /// Completes one part, with its reply if it is done. Returns true for the last part.
  func complete(part: Int, _ outcome: Outcome, _ reply: RawSpan) -> Bool {
    precondition(outstanding > 0, "every part completes once")
    outstanding -= 1
    switch outcome {
    case .done where reply.isRetry:
      refusal = [UInt8](copying: reply)
    case .done:
      done += 1
      join.add(reply, keys: parts[part].keys)
    case .notDone:
      failure = failure ?? outcome
    case .unknown:
      failure = outcome
    }
    return outstanding == 0
  }

  /// The outcome of the whole command, once all parts have completed.
  var outcome: Outcome { failure ?? .done }

  /// Appends the reply to the whole command, once all parts have completed.
  func finish(into reply: inout Reply) {
    precondition(outstanding == 0, "a gather ends with its last part")
    guard failure != nil || refusal != nil else { return join.finish(into: &reply) }
    let isWrite = parts.contains { $0.pending.isWrite }
    if isWrite, done > 0, failure != .unknown {
      Refusals.executedInPart(&reply)
    } else if let failure {
      Refusals.append(failure, to: &reply)
    } else if let refusal {
      reply.append(contentsOf: refusal)
    }
  }
}

extension RawSpan {
  /// Whether a reply is TRYAGAIN: the command was not executed and may be retried.
  var isRetry: Bool {
    let mark = "-TRYAGAIN".utf8
    return byteCount > mark.count && byte(at: 0) == mark.first
      && [UInt8](copying: extracting(first: mark.count)).elementsEqual(mark)
  }
}

import CycladesReplicated
import DequeModule

/// A committed message that has yet to reach its recipient's shard.
struct OutgoingMessage: Codable, Sendable {
  /// Rises with each message of the sender's shard.
  var index: UInt64
  var envelope: Envelope
}

/// A shard's outgoing messages, in a queue for each recipient's shard.
struct Outbox: Codable {
  struct Queue: Codable {
    fileprivate(set) var messages = Deque<OutgoingMessage>()
    fileprivate(set) var byteCount = 0

    func messages(after index: UInt64) -> Deque<OutgoingMessage>.SubSequence {
      messages[messages.index(notBelow: index + 1) { $0.index }...]
    }

    fileprivate mutating func append(_ message: OutgoingMessage) {
      messages.append(message)
      byteCount += message.envelope.byteCount
    }
  }

  private let shardCount: Int
  /// None is empty.
  private(set) var queues: [Int: Queue] = [:]
  /// The index of the last message.
  var last: UInt64

  init(shardCount: Int, after last: UInt64) {
    self.shardCount = shardCount
    self.last = last
  }

  mutating func append(_ envelope: Envelope) {
    last += 1
    queues[envelope.actor.key.shard(among: shardCount), default: Queue()]
      .append(OutgoingMessage(index: last, envelope: envelope))
  }

  /// Continues beyond the indices of messages that were delivered and then lost here, because their
  /// recipients would drop new messages with those indices. A shard that has lost everything does not
  /// know how far earlier recoveries have skipped, so all skip at least to the time in nanoseconds.
  mutating func skipLostIndices(now nanoseconds: UInt64) { last = max(last + 1 << 32, nanoseconds) }

  mutating func remove(for target: Int, through index: UInt64) {
    guard var queue = queues.removeValue(forKey: target) else { return }
    while let first = queue.messages.first, first.index <= index {
      queue.byteCount -= queue.messages.removeFirst().envelope.byteCount
    }
    if !queue.messages.isEmpty { queues[target] = queue }
  }
}

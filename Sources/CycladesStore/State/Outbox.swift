/// Messages that scripts have published and that are not yet delivered to subscribers.
///
/// Not replicated: every replica runs a script, but only the leader that proposed it publishes. So
/// a message may be lost in a failover, but is never delivered twice. Not thread-safe.
package final class Outbox {
  /// A message from PUBLISH or SPUBLISH.
  package struct Message {
    package let isSharded: Bool
    package let channel: [UInt8]
    package let payload: [UInt8]
  }

  private var messages: [Message] = []

  package init() {}

  func append(_ message: Message) { messages.append(message) }

  var count: Int { messages.count }

  /// Drops the later messages, whose script was undone.
  func keepFirst(_ count: Int) { messages.removeLast(messages.count - count) }

  /// The messages published since the last call, in order.
  package func take() -> [Message] {
    if messages.isEmpty { return [] }
    defer { messages = [] }
    return messages
  }
}

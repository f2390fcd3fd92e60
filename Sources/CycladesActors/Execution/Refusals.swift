import CycladesPlanted
import CycladesReplicated

/// The recipients to which outside calls may not send. A worker checks them before it accepts a
/// method's changes, so that a refusal is undone as a throw is.
final class Refusals: Sendable {
  /// With the reason for each.
  private let recipients: [ActorAddress: String]
  /// Those for which too many messages wait.
  private let shards: Set<Int>
  private let options: ActorOptions

  /// `nil` if nothing is refused.
  init?(recipients: [ActorAddress: String], shards: Set<Int>, _ options: ActorOptions) {
    if recipients.isEmpty, shards.isEmpty { return nil }
    self.recipients = recipients
    self.shards = shards
    self.options = options
  }

  func reason(for messages: [Envelope], isOutsideCall: Bool) -> String? {
    guard isOutsideCall != planted("mailboxDeadlock") else { return nil }
    for message in messages {
      if shards.contains(message.actor.key.shard(among: options.shards)) {
        return "too many messages wait for the shard of \(message.actor); retry later"
      }
      if let reason = recipients[message.actor] { return reason }
    }
    return nil
  }
}

import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Keeps the subscriber counts that shards have from this reactor up to date, while it sends them
/// scripts that may ask for those; see `SubscriberCounts`.
final class SubscriberUpdates {
  private struct Progress {
    /// The position in the journal up to which changes were sent; `nil` after a failure.
    var position: Int?
    var sentAt: Instant
  }

  /// Identifies this reactor's counts in a shard.
  let sender: UInt64
  private let cluster: ClusterView
  private let pubSub: PubSub
  private var progress: [UInt32: Progress] = [:]

  /// How often an update without changes checks that a shard still has the counts.
  private static let renewalInterval = Duration.seconds(1)
  private static let validity = Duration.milliseconds(SubscriberCounts.lifetime / 2)
  private static let retryInterval = Duration.milliseconds(100)

  init(_ cluster: ClusterView, pubSub: PubSub) {
    self.cluster = cluster
    self.pubSub = pubSub
    sender = UInt64(cluster.id.rawValue) << 32 | UInt64(cluster.share.index + 1)
  }

  /// Call before a script is submitted to a shard: a reactor's writes are applied in order.
  func send(before group: UInt32) {
    send(to: group)
    // The script may be returned, and go on to the new shard.
    if let split = cluster.table.split(of: Int(group)) { send(to: UInt32(split.target)) }
  }

  private func send(to group: UInt32) {
    let (now, journal) = (cluster.reactor.now, pubSub.journal)
    var changes: [SubscriptionJournal.Change]?
    if let last = progress[group] {
      let age = now - last.sentAt
      if last.position == journal.end, age < Self.renewalInterval { return }
      if last.position == nil, age < Self.retryInterval { return }
      if age < Self.validity { changes = last.position.flatMap(journal.changes(since:)) }
    }
    let names =
      changes
      ?? Subscriptions.Kind.allCases.flatMap { kind in
        pubSub.unorderedNames(kind).map { (kind, $0) }
      }
    let entries = names.compactMap { change -> SubscriberCounts.Entry? in
      // Monitors are no subscribers.
      guard let kind = SubscriberCounts.Kind(rawValue: change.kind.rawValue) else { return nil }
      return (kind, change.name, pubSub.subscriberCount(change.kind, change.name))
    }
    progress[group] = Progress(position: journal.end, sentAt: now)
    for update in SubscriberCounts.updates(entries, from: sender, replacesAll: changes == nil) {
      cluster.write(update, to: group) { [weak self] outcome, reply in
        if outcome != .done || reply.first == UInt8(ascii: "-") {
          self?.progress[group]?.position = nil
        }
      }
    }
  }
}

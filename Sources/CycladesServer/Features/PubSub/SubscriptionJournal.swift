import DequeModule

/// The latest names whose subscriber counts have changed, on any node.
final class SubscriptionJournal {
  typealias Change = (kind: Subscriptions.Kind, name: [UInt8])

  /// The position after the last change.
  private(set) var end = 0
  private var changes: Deque<Change> = []
  private var byteCount = 0

  private static let bytesMax = 1 << 20
  /// The overhead of a change.
  private static let changeBytes = 64

  func note(_ kind: Subscriptions.Kind, _ name: [UInt8]) {
    changes.append((kind, name))
    end += 1
    byteCount += name.count + Self.changeBytes
    while byteCount > Self.bytesMax {
      byteCount -= changes.removeFirst().name.count + Self.changeBytes
    }
  }

  /// The changes from a position on; `nil` if some were dropped.
  func changes(since position: Int) -> [Change]? {
    end - position <= changes.count ? Array(changes.suffix(end - position)) : nil
  }
}

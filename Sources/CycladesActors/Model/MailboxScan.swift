import CycladesOperations
import CycladesState
import HashTreeCollections

/// The total of a shard's mailboxes, and the deepest and oldest ones.
struct MailboxScan: Sendable {
  private struct Row {
    let path: ExactString
    let depth: Int
    let oldest: Message
  }

  private let time: UInt64
  private var messageCount = 0
  private var deepest: [Row] = []
  private var oldest: [Row] = []

  /// Visits every mailbox, so it must not run on a reactor.
  init(_ mailboxes: TreeDictionary<ExactString, ActorMailbox>, at time: UInt64) {
    self.time = time
    for (path, mailbox) in mailboxes {
      guard let message = mailbox.oldest else { continue }
      let row = Row(path: path, depth: mailbox.count, oldest: message)
      messageCount += row.depth
      Self.rank(row, in: &deepest) { $0.depth > $1.depth }
      Self.rank(row, in: &oldest) { $0.oldest.number < $1.oldest.number }
    }
  }

  private static func rank(_ row: Row, in rows: inout [Row], precedes: (Row, Row) -> Bool) {
    if rows.count == AppStatus.Actors.rowsMax {
      guard precedes(row, rows[rows.count - 1]) else { return }
      rows.removeLast()
    }
    rows.insert(row, at: rows.firstIndex { precedes(row, $0) } ?? rows.count)
  }

  /// Completes the counts of a shard, which may be newer than this scan.
  func complete(_ figures: inout AppStatus.Actors) {
    func mailbox(_ row: Row) -> AppStatus.Mailbox {
      let actor = ActorAddress(path: row.path)
      return AppStatus.Mailbox(
        type: actor.type, key: actor.key, depth: row.depth,
        ageMilliseconds: row.oldest.arrivedAt.map { Int(clamping: time - min($0, time)) },
        method: row.oldest.invocation.method,
        isFailing: row.oldest.failures != nil || row.oldest.crashes != nil)
    }
    figures.waitingMessages = max(messageCount, figures.waitingMessages)
    figures.deepestMailboxes = deepest.map(mailbox)
    figures.oldestMailboxes = oldest.map(mailbox)
  }
}

extension ActorMailbox {
  fileprivate var oldest: Message? {
    guard let timer = firstTimer(after: 0) else { return head }
    return head?.number ?? .max < timer.number ? head : timer
  }
}

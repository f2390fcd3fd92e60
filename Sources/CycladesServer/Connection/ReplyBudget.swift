import CycladesTransport

/// Keeps the clients of a node together from using up its buffers.
///
/// Each client's `ReplyWindow` allows it a megabyte or two; ten thousand that do not read would take
/// everything. So when the buffers in use, and those that the replies under way will take, pass a
/// quarter of what there is, whoever has a reply coming, or has not taken those that were sent to it,
/// starts nothing more. Who asks for one thing at a time and reads it is never held back.
///
/// How large the replies under way are is not known before they come: each is expected to weigh what
/// the average of recent ones did, and before there were any, 256 KiB. Without that, everybody who
/// starts in the same turn would find the buffers empty.
final class ReplyBudget {
  /// What the heavier of recent replies weighed, in bytes: a guess for connections that have had none.
  private(set) var typicalReplyBytes = 0

  private let reactor: Reactor
  private var averageReply = 256 << 10
  /// Commands that groups have not answered yet, over all clients.
  private var pendingCount = 0
  private var pool = (takenBytes: 0, limitBytes: Int.max)

  init(_ reactor: Reactor) { self.reactor = reactor }

  /// Looks at the buffers; once a turn.
  func sampleBuffers() {
    let statistics = reactor.pool.statistics
    pool = (statistics.takenBytes, statistics.budgetBytes / 4)
  }

  /// Notes commands that groups were asked to carry out.
  func began(_ count: Int = 1) { pendingCount += count }

  /// Notes commands that were answered, or whose client is gone.
  func ended(_ count: Int = 1) {
    pendingCount -= count
    precondition(pendingCount >= 0, "a command ends once")
  }

  /// Notes the size of a reply: growth counts at once, shrinkage slowly.
  func recordReply(_ byteCount: Int) {
    typicalReplyBytes = max(byteCount, typicalReplyBytes - typicalReplyBytes / 1024)
    averageReply += (byteCount - averageReply) / 64
  }

  /// Whether nobody starts more who has not taken what was sent.
  var isExhausted: Bool {
    pool.takenBytes + pendingCount * max(averageReply, 64) > pool.limitBytes
  }

  /// Whether so much is left that one client may have more than its share, and others do not notice.
  var hasRoom: Bool { pool.takenBytes < pool.limitBytes / 8 * 5 }

  /// Whether a client must wait until it has taken what it was sent. It looks again when it gets a reply
  /// that it is owed, and when its queue is empty: nobody looks after those who do not read.
  func holds(back client: ClientConnection) -> Bool {
    guard isExhausted else { return false }
    guard reactor.queuedBytes(client.connection) > 0 else { return client.pendingCount > 0 }
    reactor.reportWhenEmpty(client.connection)
    return true
  }
}

import CycladesTransport

/// Keeps all clients of a reactor together from exhausting its buffers.
///
/// A `ReplyWindow` allows each client a megabyte or two, so ten thousand that do not read would
/// take everything. When the buffers in use plus the expected size of pending replies exceed its
/// limit, a client with a pending or unread reply starts no more commands. A client
/// that sends one command at a time and reads the reply is never held back.
///
/// A pending reply is expected to have the average size of recent ones, initially 256 KiB. Without
/// that estimate, all clients that start in the same iteration would find the buffers empty.
final class ReplyBudget {
  /// The size of the larger recent replies: the estimate for connections that have had none.
  private(set) var typicalReplyBytes = 0

  private let reactor: Reactor
  private var averageReply = 256 << 10
  /// The number of pending commands, over all clients.
  private var pendingCount = 0
  private var pool = (takenBytes: 0, limitBytes: Int.max)

  init(_ reactor: Reactor, limitBytes: Int) {
    (self.reactor, pool.limitBytes) = (reactor, limitBytes)
  }

  /// Samples the buffer pool; call once per iteration.
  func sampleBuffers() {
    pool.takenBytes = reactor.pool.statistics.takenBytes
  }

  /// Records that commands were submitted.
  func began(_ count: Int = 1) { pendingCount += count }

  /// Records that commands have completed, or that their client has disconnected.
  func ended(_ count: Int = 1) {
    pendingCount -= count
    precondition(pendingCount >= 0, "a command ends once")
  }

  /// Records the size of a reply. The typical size rises at once and decays slowly.
  func recordReply(_ byteCount: Int) {
    typicalReplyBytes = max(byteCount, typicalReplyBytes - typicalReplyBytes / 1024)
    averageReply += (byteCount - averageReply) / 64
  }

  /// Whether clients with pending or unread replies must wait.
  var isExhausted: Bool {
    pool.takenBytes + pendingCount * max(averageReply, 64) > pool.limitBytes
  }

  /// Whether one client can get more than its share without affecting others.
  var hasRoom: Bool { pool.takenBytes < pool.limitBytes / 8 * 5 }

  /// Whether a client must wait until it has read its replies. It checks again when a command
  /// completes and when its send queue is empty, so clients that do not read need no polling.
  func holds(back client: ClientConnection) -> Bool {
    guard isExhausted else { return false }
    guard reactor.queuedBytes(client.connection) > 0 else { return client.pendingCount > 0 }
    reactor.reportWhenEmpty(client.connection)
    return true
  }
}

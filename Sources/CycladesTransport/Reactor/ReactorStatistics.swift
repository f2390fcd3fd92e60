internal import CCycladesReactor

/// A reactor's counters since it was created, and its current gauges.
public struct ReactorStatistics: Sendable, Hashable {
  /// Event loop iterations.
  public var turns: UInt64 = 0
  /// Calls of `io_uring_enter`; with epoll, all system calls except those for connecting and files.
  public var enters: UInt64 = 0
  /// Events handed to endpoints, timers and completions.
  public var events: UInt64 = 0
  /// Completed receives.
  public var receives: UInt64 = 0
  /// Bytes received.
  public var receivedBytes: UInt64 = 0
  /// Whole frames received.
  public var frames: UInt64 = 0
  /// Completed sends.
  public var sends: UInt64 = 0
  /// Bytes sent.
  public var sentBytes: UInt64 = 0
  /// Sends that the kernel took only in part.
  public var shortSends: UInt64 = 0
  /// Received bytes that had to be gathered to be contiguous.
  public var copiedInBytes: UInt64 = 0
  /// Sent bytes that were copied into tail blocks.
  public var copiedOutBytes: UInt64 = 0
  /// Accepted connections.
  public var accepted: UInt64 = 0
  /// Connections closed at once because `connectionsMax` was reached.
  public var refusedAccepts: UInt64 = 0
  /// Outgoing connections started.
  public var connects: UInt64 = 0
  /// Connections ended.
  public var closes: UInt64 = 0

  // Reasons to wait.

  /// Receives that found no free block and waited for one.
  public var starved: UInt64 = 0
  /// Receives paused because their connection held most of the blocks while others had none.
  public var capped: UInt64 = 0
  /// Send queues that exceeded `sendHighWatermark` (backpressure).
  public var heldBack: UInt64 = 0
  /// Iterations in which the kernel's submission queue was full.
  public var queueFull: UInt64 = 0
  /// Times a listener paused for lack of file descriptors or memory.
  public var acceptRests: UInt64 = 0
  /// Disconnects that the kernel did not report until it was asked.
  public var missedEnds: UInt64 = 0

  // Reasons to close that are not the application's.

  /// Connections closed for exceeding `sendCap`.
  public var sendOverflows: UInt64 = 0
  /// Connections closed for exceeding `inputLimit`.
  public var inputOverflows: UInt64 = 0
  /// Connections closed for a frame size out of range, or as `protocolViolation` by the
  /// application.
  public var protocolViolations: UInt64 = 0
  /// Connections closed because the pool's budget was exhausted.
  public var outOfBuffers: UInt64 = 0
  /// Connections that the peer reset.
  public var resets: UInt64 = 0
  /// Connections closed because TLS failed: a certificate that was not accepted, or no TLS at all.
  public var tlsFailures: UInt64 = 0
  /// Connection attempts that timed out.
  public var connectTimeouts: UInt64 = 0
  /// Connections closed for exceeding `Deadlines.idle`.
  public var idleTimeouts: UInt64 = 0
  /// Connections closed for exceeding `Deadlines.header`.
  public var headerTimeouts: UInt64 = 0
  /// Connections closed for exceeding `Deadlines.writeStall`.
  public var stallTimeouts: UInt64 = 0
  /// Connections whose send queue was not flushed within `flushTimeout`.
  public var flushTimeouts: UInt64 = 0

  /// File writes submitted, including continuations of short writes.
  public var fileWrites: UInt64 = 0
  /// Bytes written to files.
  public var fileBytes: UInt64 = 0
  /// File reads submitted, including continuations of short reads.
  public var fileReads: UInt64 = 0
  /// File syncs submitted.
  public var fileSyncs: UInt64 = 0
  /// Times another thread woke the parked reactor.
  public var wakes: UInt64 = 0
  /// Open connections.
  public var connections = 0
  /// Open listeners.
  public var listeners = 0
  /// Timers pending.
  public var timers = 0
  /// Operations the kernel has not completed.
  public var operations = 0
  /// Blocks of the pool in use, those lent to the kernel included.
  public var blocks = 0
}

extension ReactorStatistics {
  init(_ report: cyc_reactor_statistics, blocks: Int) {
    self.init(
      turns: report.turns, enters: report.enters, events: report.events,
      receives: report.receives, receivedBytes: report.received_bytes, frames: report.frames,
      sends: report.sends, sentBytes: report.sent_bytes, shortSends: report.short_sends,
      copiedInBytes: report.copied_in_bytes, copiedOutBytes: report.copied_out_bytes,
      accepted: report.accepted, refusedAccepts: report.refused_accepts,
      connects: report.connects, closes: report.closes, starved: report.starved,
      capped: report.capped, heldBack: report.held_back, queueFull: report.queue_full,
      acceptRests: report.accept_rests, missedEnds: report.missed_ends,
      sendOverflows: report.send_overflows,
      inputOverflows: report.input_overflows, protocolViolations: report.protocol_violations,
      outOfBuffers: report.out_of_buffers, resets: report.resets,
      tlsFailures: report.tls_failures,
      connectTimeouts: report.connect_timeouts, idleTimeouts: report.idle_timeouts,
      headerTimeouts: report.header_timeouts, stallTimeouts: report.stall_timeouts,
      flushTimeouts: report.flush_timeouts, fileWrites: report.file_writes,
      fileBytes: report.file_bytes, fileReads: report.file_reads, fileSyncs: report.file_syncs,
      wakes: report.wakes, connections: Int(report.connections), listeners: Int(report.listeners),
      timers: Int(report.timers), operations: Int(report.operations), blocks: blocks)
  }
}

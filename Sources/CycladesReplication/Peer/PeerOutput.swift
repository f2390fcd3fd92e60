import CycladesPaxos
import CycladesTransport

/// Sends on one established connection to a peer, in the order of the calls.
///
/// The short messages of an event loop iteration share one frame, a bundle.
final class PeerOutput: BufferedSender {
  private struct State {
    var bundle = BundleWriter()
    var isFlushScheduled = false
    /// Entries that wait for the next urgent message.
    var delayed: [ByteSlice] = []
    var delayedBytes = 0
    var clockOffset: Int64?
    var sentByteCount = 0
  }

  private let connection: ConnectionID
  private let reactor: Reactor
  private let cluster: UInt64
  private let node: NodeID
  /// Messages are dropped beyond this many queued bytes; the protocol resends the important ones.
  private let queueMax: Int
  private let state = Guarded(State())

  private static let delayedBytesMax = 512 << 10

  init(_ connection: ConnectionID, host: any PeerHost, queueMax: Int = 256 << 20) {
    self.queueMax = queueMax
    self.connection = connection
    reactor = host.reactor
    cluster = host.cluster
    node = host.node
  }

  /// Records that the peer's monotonic clock has reached `milliseconds` by `now`.
  func noteClock(_ milliseconds: UInt64, at now: Instant) {
    state.value.clockOffset = Int64(clamping: milliseconds) - Int64(now.nanoseconds / 1_000_000)
  }

  /// A time of this node, in nanoseconds, as milliseconds of the peer's monotonic clock. It errs on the
  /// early side, and is 0 if the peer has not told its clock.
  func peerTime(of time: UInt64) -> UInt64 {
    guard let offset = state.value.clockOffset else { return 0 }
    return UInt64(max(1, Int64(time / 1_000_000) &+ offset))
  }

  /// About all that was sent.
  var sentByteCount: Int { state.value.sentByteCount }

  var hasDelayed: Bool { state.value.delayedBytes > 0 }

  /// Sends sealed frames without copying them.
  func send(_ frame: ByteSlice) {
    sendDelayed()
    if prepareFrame(of: frame.byteCount) { reactor.send(connection, frame.base, frame.range) }
  }

  /// Sends a header and a copy of its body.
  func send(_ header: inout WireHeader, _ body: RawSpan) {
    sendDelayed()
    if BundleWriter.admits(header) {
      state.value.bundle.append(header, body)
      noteRecord()
    } else if prepareFrame(of: body.byteCount) {
      reactor.send(connection, &header, body)
    }
  }

  /// Sends a body that follows 128 free bytes for its header. A large one is not copied.
  func send(_ header: inout WireHeader, unsealed frame: ByteSlice) {
    guard frame.byteCount > BundleWriter.frameBytesMax else {
      return send(&header, frame.span.extracting(droppingFirst: WireHeader.byteCount))
    }
    frame.seal(&header)
    send(frame)
  }

  /// Sends an entry's sealed frame.
  func send(entry frame: ByteSlice) {
    sendDelayed()
    queue(entry: frame)
  }

  /// Holds an entry back until the next other message, or `sendDelayed`.
  func delay(entry frame: ByteSlice) {
    state.value.delayed.append(frame)
    state.value.delayedBytes += frame.byteCount
    if state.value.delayedBytes > Self.delayedBytesMax { sendDelayed() }
  }

  func sendDelayed() {
    guard hasDelayed else { return }
    for index in state.value.delayed.indices {
      let frame = state.value.delayed[index]
      queue(entry: frame)
    }
    state.value.delayed.removeAll(keepingCapacity: true)
    state.value.delayedBytes = 0
  }

  func flush() {
    state.value.isFlushScheduled = false
    endBundle()
  }

  private func queue(entry frame: ByteSlice) {
    if frame.byteCount <= BundleWriter.frameBytesMax {
      state.value.bundle.append(entry: frame.span)
      noteRecord()
    } else if prepareFrame(of: frame.byteCount) {
      reactor.send(connection, frame.base, frame.range)
    }
  }

  private func noteRecord() {
    if state.value.bundle.isFull { return endBundle() }
    if !exchange(&state.value.isFlushScheduled, with: true) { reactor.flushBeforeSubmitting(self) }
  }

  /// Ends the bundle, which a frame must not overtake; false if the send queue is full.
  private func prepareFrame(of byteCount: Int) -> Bool {
    endBundle()
    state.value.sentByteCount += byteCount
    return hasRoom
  }

  private var hasRoom: Bool { reactor.queuedBytes(connection) < queueMax }

  private func endBundle() {
    if state.value.bundle.isEmpty { return }
    var byteCount = 0
    defer { state.value.sentByteCount += byteCount }
    state.value.bundle.drain { records in
      byteCount = records.byteCount
      var header = WireHeader(
        kind: .bundle, cluster: cluster, group: 0, sender: node, bodyByteCount: records.byteCount)
      if hasRoom { reactor.send(connection, &header, records) }
    }
  }
}

/// A TCP connection owned by one task, which reads from it, writes with backpressure, and closes it
/// by dropping it.
///
/// ```swift
/// while let bytes = try await connection.next() {
///   try await connection.write(bytes)
/// }
/// ```
///
/// Any task may use it. On a task that prefers the connection's `executor`, as those of
/// `ConnectionServer` do, reading buffered input and writing below the watermark do not suspend,
/// and a wait costs one resumption on the same thread. On any other task, the same calls hop to the
/// reactor and back.
///
/// Everything queued in one event loop iteration is sent with one system call. Backpressure works
/// both ways: `write` waits while the queue exceeds the reactor's high watermark, and when the
/// owner does not read, reading stops after a few blocks and the peer has to wait.
///
/// Datagrams are not supported, nor is reading from two tasks at once (`next` is mutating, so the
/// compiler rejects it). Other tasks write through `writer`.
public struct Connection: ~Copyable, Sendable {
  let channel: Channel
  private var isOpen = true
  /// The input left over after the last line.
  private var leftover: Slice?

  init(_ channel: Channel) { self.channel = channel }

  deinit {
    guard isOpen else { return }
    let channel = channel
    _ = channel.executor.perform { channel.close(flush: true, $0) }
  }

  /// The peer's address; nil if the peer disconnected before it could be determined.
  public var peerAddress: SocketAddress? { channel.peer }

  /// The executor of the connection's reactor.
  public var executor: ReactorExecutor { channel.executor }

  /// A handle with which other tasks write to this connection.
  public var writer: ConnectionWriter { ConnectionWriter(channel: channel) }

  // MARK: Reading

  /// Returns the next received bytes, or the next frame of a framed connection. Returns `nil` when
  /// the peer has finished sending or the server is stopping; finish the current work and return.
  ///
  /// Throws `.timedOut` if nothing arrives within `limit`, `.cancelled` if the task is cancelled
  /// (even with input available), and `.reset` or another code if the connection broke. A read that
  /// timed out or was cancelled consumes nothing, and the connection stays usable.
  public nonisolated(nonsending) mutating func next(
    within limit: Duration? = nil
  ) async throws(TransportError) -> Slice? {
    if Task.isCancelled { throw TransportError.cancelled }
    if let leftover = leftover.take() { return leftover }
    switch await receive(within: limit) {
    case .bytes(let reference): return Slice(adopting: reference, of: channel.executor)
    case .end: return nil
    case .failed(let error): throw error
    }
  }

  private nonisolated(nonsending) func receive(
    within limit: Duration?
  ) async -> Channel.Arrival {
    let channel = channel
    let executor = channel.executor
    if executor.isCurrent, let reactor = executor.reactor,
      let arrival = channel.takeArrival(reactor)
    {
      return arrival
    }
    let ticket = channel.newTicket()
    return await withTaskCancellationHandler {
      await Resumption.wait { resumption in
        if executor.isCurrent, let reactor = executor.reactor {
          return channel.read(ticket, within: limit, resumption, reactor)
        }
        executor.mailbox.post {
          channel.read(ticket, within: limit, resumption, $0)
        } orDropped: {
          resumption.resume(.failed(.reactorStopped))
        }
      }
    } onCancel: {
      _ = executor.perform { channel.cancelRead(ticket, $0) }
    }
  }

  /// Returns the next line without its terminator (LF or CR LF). Returns `nil` when the peer has
  /// finished sending, even in the middle of a line.
  ///
  /// Throws `.limitExceeded` if a line is longer than `byteLimit` bytes, and the errors of `next`,
  /// including `.timedOut` if nothing arrives for `limit`. After an error, the next read returns
  /// the partial line again. After an overlong line, therefore, close the connection or read it
  /// with `next`.
  public nonisolated(nonsending) mutating func nextLine(
    byteLimit: Int = 8192, within limit: Duration? = nil
  ) async throws(TransportError) -> String? {
    var line: [UInt8] = []
    do throws(TransportError) {
      while true {
        guard var bytes = try await next(within: limit) else { return nil }
        let end = bytes.span.firstOffset(of: 0x0a)
        line += bytes.span.extracting(first: end ?? bytes.byteCount).array
        guard line.count <= byteLimit else {
          bytes.removeFirst(end ?? bytes.byteCount)
          line += bytes.span.array
          throw TransportError(
            .limitExceeded, "a line is longer than \(byteLimit) bytes", address: peerAddress)
        }
        guard let end else { continue }
        bytes.removeFirst(end + 1)
        leftover = bytes.byteCount > 0 ? consume bytes : nil
        if line.last == 0x0d { line.removeLast() }
        return String(decoding: line, as: UTF8.self)
      }
    } catch {
      let (channel, begun) = (channel, line)
      if !begun.isEmpty { _ = channel.executor.perform { channel.unread(begun, $0) } }
      throw error
    }
  }

  // MARK: Writing

  /// Sends received bytes by reference; copies them when they came from another reactor.
  ///
  /// Returns when the bytes are queued and the queue is below its watermark. Throws `.timedOut` if
  /// that takes longer than `limit`, and `.cancelled` if the task is cancelled. The bytes stay
  /// queued in both cases, unless the task was cancelled before the call.
  public nonisolated(nonsending) func write(
    _ bytes: consuming Slice, within limit: Duration? = nil
  ) async throws(TransportError) {
    try await writer.write(bytes, within: limit)
  }

  /// Sends a copy of an array's bytes, with the same backpressure as for a slice.
  public nonisolated(nonsending) func write(
    _ bytes: [UInt8], within limit: Duration? = nil
  ) async throws(TransportError) {
    try await writer.write(bytes, within: limit)
  }

  /// Sends a copy of a string's UTF-8, with the same backpressure as for a slice.
  public nonisolated(nonsending) func write(
    _ text: String, within limit: Duration? = nil
  ) async throws(TransportError) {
    try await writer.write(text, within: limit)
  }

  /// Half-closes the connection once everything queued is sent: the peer sees end of input, and
  /// this side can keep reading. Later writes throw.
  public func finishWriting() {
    let channel = channel
    _ = channel.executor.perform { channel.finishWriting($0) }
  }

  // MARK: Closing

  /// Closes gracefully, and returns once everything queued is sent and the peer has seen the end,
  /// or the reactor's `flushTimeout` has expired.
  public nonisolated(nonsending) consuming func close() async { await finish(flush: true) }

  /// Closes at once; what is queued is lost, and the peer may see a reset.
  public consuming func abort() {
    isOpen = false
    let channel = channel
    _ = channel.executor.perform { channel.close(flush: false, $0) }
  }

  private nonisolated(nonsending) consuming func finish(flush: Bool) async {
    isOpen = false
    leftover = nil
    let channel = channel
    await Resumption<Void>.wait { resumption in
      channel.executor.perform {
        channel.close(flush: flush, $0)
        channel.awaitClosed(resumption)
      } orDropped: {
        resumption.resume(())
      }
    }
  }

  /// Whether unread input is left over after the last line.
  var hasLeftover: Bool {
    switch leftover {
    case .some: true
    case .none: false
    }
  }

  /// Gives up ownership of the channel without closing it.
  consuming func detach() -> Channel {
    isOpen = false
    return channel
  }
}

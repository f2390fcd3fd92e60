/// A handle for writing to a connection that another task owns, for example to broadcast or to send
/// replies computed elsewhere. A connection can have any number of writers.
///
/// The bytes of one call are never interleaved with others. A writer does not keep the connection
/// open.
public struct ConnectionWriter: Sendable {
  let channel: Channel

  /// The number of bytes queued and not yet taken by the kernel. It is 0 on any thread but the
  /// reactor's, and after the reactor has stopped.
  package var queuedBytes: Int {
    guard channel.executor.isCurrent else { return 0 }
    return channel.executor.reactor?.queuedBytes(channel.connection) ?? 0
  }

  /// On the reactor's thread, and unless the queue is full: sends what `take` returns before the
  /// event loop iteration ends. The reader learns of a failure.
  package func sendNow(_ take: () -> [UInt8]?) {
    guard channel.executor.isCurrent, let reactor = channel.executor.reactor,
      !channel.isFull(reactor), let bytes = take()
    else { return }
    _ = channel.queue(.bytes(bytes), reactor)
    reactor.submit()
  }

  /// Sends received bytes by reference; see `Connection.write(_:within:)`.
  public nonisolated(nonsending) func write(
    _ bytes: consuming Slice, within limit: Duration? = nil
  ) async throws(TransportError) {
    let output: Output =
      bytes.executor === channel.executor
      ? .reference(bytes.takeReference()) : .bytes(bytes.array)
    try await write(output, limit)
  }

  /// Sends a copy of an array's bytes.
  public nonisolated(nonsending) func write(
    _ bytes: [UInt8], within limit: Duration? = nil
  ) async throws(TransportError) {
    try await write(.bytes(bytes), limit)
  }

  /// Sends a copy of a string's UTF-8.
  public nonisolated(nonsending) func write(
    _ text: String, within limit: Duration? = nil
  ) async throws(TransportError) {
    try await write(.text(text), limit)
  }

  private nonisolated(nonsending) func write(
    _ output: Output, _ limit: Duration?
  ) async throws(TransportError) {
    let channel = channel
    let executor = channel.executor
    // With a fast peer a write never suspends, and would otherwise never notice the cancellation.
    if Task.isCancelled {
      output.discard(to: executor)
      throw .cancelled
    }
    let failure: TransportError?
    if executor.isCurrent, let reactor = executor.reactor {
      failure = channel.queue(output, reactor)
      if failure == nil, channel.isFull(reactor) { return try await awaitRoom(nil, limit) }
    } else {
      return try await awaitRoom(output, limit)
    }
    if let failure { throw failure }
  }

  /// Queues `output`, if any, then waits until the queue is below its watermark.
  private nonisolated(nonsending) func awaitRoom(
    _ output: Output?, _ limit: Duration?
  ) async throws(TransportError) {
    let channel = channel
    let executor = channel.executor
    let ticket = channel.newTicket()
    let failure = await withTaskCancellationHandler {
      await Resumption<TransportError?>.wait { resumption in
        executor.perform { reactor in
          if let output, let failure = channel.queue(output, reactor) {
            return resumption.resume(failure)
          }
          channel.awaitRoom(ticket, within: limit, resumption, reactor)
        } orDropped: {
          output?.discard(to: executor)
          resumption.resume(.reactorStopped)
        }
      }
    } onCancel: {
      _ = executor.perform { channel.cancelWrite(ticket, $0) }
    }
    if let failure { throw failure }
  }
}

import CycladesTransport
internal import DequeModule
import Synchronization

/// A connection that one user has to itself: a blocking command, a WATCH, or the subscriptions.
///
/// A task reads it at all times, so that an idle connection is known to be closed before a command
/// is risked on it. It stays open until `close` is called or the server closes it.
actor DedicatedConnection {
  enum Arrival {
    case item(ReplyParser.Item)
    case timedOut
    case cancelled
    case closed
  }

  private enum State { case open, finishing, halfClosed, closed }

  nonisolated let address: NodeAddress
  private nonisolated let executor: ReactorExecutor
  private let writer: ConnectionWriter
  private let outgoing = Mutex<[UInt8]>([])
  private var isWriting = false
  /// The connection, while no task reads it.
  private var connection: Connection?
  private var reader: Task<Void, Never>?
  private var state = State.open
  private var parser = ReplyParser()
  private var items: Deque<ReplyParser.Item> = []
  private var receivedAt = ContinuousClock.now
  private var waiter: CheckedContinuation<Void, Never>?
  private var wakeCount = 0
  /// The server's ID for the connection.
  private(set) var id: Int?

  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }

  init(_ connection: consuming Connection, to address: NodeAddress) {
    self.address = address
    executor = connection.executor
    writer = connection.writer
    self.connection = consume connection
  }

  /// Whether it is open and has nothing unread.
  var isQuiet: Bool { state == .open && items.isEmpty }

  /// Starts reading, sends HELLO, and returns what follows.
  func greet(_ hello: StoreCommand, within limit: Duration) async -> Arrival {
    startReading()
    send([hello])
    let arrival = await next(within: limit)
    if case .item(.reply(let reply)) = arrival { id = reply["id"]?.integer }
    return arrival
  }

  /// Queues commands, in the order of the calls. A failure shows as `closed` in `next`.
  nonisolated func send(_ commands: [StoreCommand]) {
    let request = commands.flatMap(\.request)
    outgoing.withLock { $0 += request }
    Task.detached(executorPreference: executor) { await self.write() }
  }

  private func write() async {
    if isWriting { return }
    isWriting = true
    defer { isWriting = false }
    while case let bytes = outgoing.withLock({ exchange(&$0, with: []) }), !bytes.isEmpty {
      // One write of everything could exceed the connection's send limit.
      for start in stride(from: 0, to: bytes.count, by: 1 << 20) {
        // The reader gets the same error.
        try? await writer.write(Array(bytes[start...].prefix(1 << 20)))
      }
    }
  }

  /// Returns the next reply or push, unless nothing at all arrives for `limit`.
  func next(within limit: Duration?, isCancellable: Bool = true) async -> Arrival {
    if let item = items.popFirst() { return .item(item) }
    let start = ContinuousClock.now
    while true {
      if let item = items.popFirst() { return .item(item) }
      if state == .closed { return .closed }
      if isCancellable, Task.isCancelled { return .cancelled }
      let remaining = limit.map { $0 - (.now - max(start, receivedAt)) }
      if let remaining, remaining <= .zero { return .timedOut }
      let timer = remaining.map { schedule(after: $0) { $0.wake() } }
      defer { timer?.cancel() }
      let seen = wakeCount
      guard isCancellable else {
        await suspend(since: seen)
        continue
      }
      await withTaskCancellationHandler {
        await suspend(since: seen)
      } onCancel: {
        Task { await self.wake() }
      }
    }
  }

  /// Waits for `wake`, which may have run already: any `await` can let the reader in.
  private func suspend(since seen: Int) async {
    await withCheckedContinuation { if wakeCount == seen { waiter = $0 } else { $0.resume() } }
  }

  private func wake() {
    wakeCount += 1
    waiter.take()?.resume()
  }

  private func schedule(
    after delay: Duration, _ action: @escaping @Sendable (isolated DedicatedConnection) -> Void
  ) -> Task<Void, Never> {
    Task {
      do {
        try await executor.sleep(for: delay)
        action(self)
      } catch {
        // Otherwise the reactor has stopped.
        if !Task.isCancelled { close() }
      }
    }
  }

  private func startReading() {
    reader = Task { await read() }
  }

  private func read() async {
    guard var connection = self.connection.take() else { return }
    do {
      while let bytes = try await connection.next() {
        receivedAt = .now
        parser.feed(bytes.span)
        while let item = try parser.next() { items.append(item) }
        wake()
      }
    } catch {
      // Only the reader can half-close, and a cancelled task cannot read on.
      if state == .finishing, error is TransportError {
        state = .halfClosed
        connection.finishWriting()
        self.connection = consume connection
        return startReading()
      }
    }
    close()
    connection.abort()
  }

  /// Half-closes the connection. The server then abandons a blocking command, puts back what it was
  /// about to return, and closes; a reply that is on its way still arrives.
  func finish() {
    guard state == .open else { return }
    state = .finishing
    reader?.cancel()
  }

  /// Waits until the connection is closed, and closes it if that takes longer than `limit`.
  func close(after limit: Duration) async {
    let timer = schedule(after: limit) { $0.close() }
    while state != .closed, let reader { await reader.value }
    timer.cancel()
  }

  func close() {
    state = .closed
    reader?.cancel()
    wake()
  }
}

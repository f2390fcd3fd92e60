internal import CCycladesReactor
public import Logging

/// An event loop: one thread's connections, file operations and timers, on io_uring, or on epoll
/// where the kernel refuses io_uring.
///
/// Each iteration of the event loop, called a *turn* in this API, first delivers all events to
/// endpoints and closures, one at a time: input, completions, timers and posts from other threads.
/// It then submits all the I/O that they requested, so everything queued for a connection in one
/// iteration leaves in one gathering send. Code on a reactor must not block, needs no locks, and is
/// never called re-entrantly.
///
/// A reactor belongs to the thread that calls `run`; `ReactorThread` creates both. Other threads
/// must use `mailbox`. The reactor keeps endpoints, observers and timers alive until `run` returns
/// and then releases them, so they may hold strong references to it.
public final class Reactor {
  /// The buffer pool that everything on this reactor shares.
  package let pool: BufferPool
  /// The mailbox through which other threads run code on the reactor.
  public let mailbox: Mailbox
  /// The reactor's thread as an executor of tasks and actors.
  public let executor: ReactorExecutor
  /// The logger for the reactor's own messages.
  public let logger: Logger
  /// The counts of invalid sealed frames, each of which closed its connection.
  public let frameFaults: FrameFaults

  let configuration: ReactorConfiguration
  let core: ReactorCore
  /// The frame that is being shown to a `FrameViewer`.
  private var shownFrame: SliceReference?
  /// The connection whose frames are being delivered, if they are the iteration's last event.
  private var lastFramed: ConnectionID?
  var endpoints = EndpointTable()
  private var files = FileTable()
  /// In a tuple, each closure would be wrapped in an allocation.
  private struct TimerActions {
    let fire: () -> Void
    let dropped: (() -> Void)?
  }

  private var timers: [TimerActions?] = []
  private var observers: [any TurnObserver] = []
  private var unflushed: [any BufferedSender] = []
  /// Callbacks postponed to avoid re-entrancy.
  private var deferred: [() -> Void] = []
  private var refusedConnects: UInt64 = 0
  private(set) var isStopping = false

  /// Makes a reactor; its ring is enabled by `run`.
  ///
  /// Throws `.ringUnavailable` with the likely cause when the kernel refuses a ring and
  /// `configuration.io` allows nothing else.
  public init(
    _ configuration: ReactorConfiguration = ReactorConfiguration(), logger: Logger
  ) throws(TransportError) {
    try configuration.validate()
    self.configuration = configuration
    pool = BufferPool(budgetBytes: configuration.poolBudgetBytes)
    core = try ReactorCore(configuration, pool: pool)
    mailbox = Mailbox(waker: core.waker)
    executor = ReactorExecutor(mailbox: mailbox, pool: pool)
    self.logger = logger
    frameFaults = FrameFaults(logger: logger)
  }

  deinit {
    while !mailbox.close() { executor.append(mailbox.discard()) }
    executor.abandon()
    core.destroy()
    mailbox.end()
  }

  /// The time of this event loop iteration, read once when its events were collected.
  public var now: Instant { Instant(nanoseconds: core.now) }

  /// A fresh reading of the clock of `now`, for measuring time within an iteration.
  package var clock: Instant { Instant(nanoseconds: core.clock) }

  /// Milliseconds since 1970 by this host's clock: may be wrong, and may jump.
  package var wallClockMilliseconds: UInt64 { core.wallClock / 1_000_000 }

  /// A random number, which in a simulation is determined by the seed.
  package func random() -> UInt64 { core.random() }

  /// The I/O backend, `.uring` or `.epoll`. It is final once the reactor runs.
  public var io: ReactorConfiguration.IO { core.backend.io }

  /// The reactor's counters and gauges.
  public var statistics: ReactorStatistics { core.statistics(pool: pool) }

  // MARK: The event loop

  /// Runs the event loop on the calling thread until `stop`, then closes and releases everything.
  ///
  /// The shutdown is graceful: listeners close first, connections flush their queues (for at most
  /// `flushTimeout`), every endpoint receives `closed`, and every file operation completes. Pending
  /// timers are dropped. A reactor can run only once.
  public func run() throws(TransportError) {
    do { try prepare() } catch {
      release()
      throw error
    }
    try runTurns()
  }

  /// Runs the event loop of a prepared reactor.
  func runTurns() throws(TransportError) {
    defer { release() }
    while true {
      if isStopping, hasNothingLeft, mailbox.close() { return }
      let park = !hasWork && mailbox.prepareToPark()
      try turn(park: park)
    }
  }

  /// Prepares the reactor. Call it on the event loop's thread, before the first iteration.
  func prepare() throws(TransportError) {
    try core.enable()
    executor.adopt(self)
    logBackend()
  }

  /// Whether there is work to run that no event will announce.
  var hasWork: Bool { !deferred.isEmpty || !executor.isIdle || !unflushed.isEmpty }

  func turn(park: Bool) throws(TransportError) {
    let events = try core.turn(park: park)
    if park { mailbox.unpark() }
    deliver(events)
    runDeferred()
    mailbox.drain(self)
    executor.runJobs()
    for observer in observers { observer.turnEnding() }
    flushSenders()
    endpoints.releaseUnused()
  }

  /// Logs the I/O backend, and the reason if it is not io_uring.
  private func logBackend() {
    guard configuration.residence == nil else { return }
    let backend = core.backend
    if let refusal = backend.refusal {
      logger.notice("reactor uses epoll: \(refusal)")
    } else if backend.io == .epoll {
      logger.info("reactor uses epoll, as configured")
    } else {
      logger.debug(
        "reactor uses io_uring",
        metadata: ["ring.flags": "0x\(String(backend.ringFlags, radix: 16))"])
    }
  }

  /// Releases everything at once. Endpoints, observers and timers usually retain the reactor, so
  /// this must also be called for a reactor that never runs.
  func release() {
    core.shutDown()
    while !mailbox.close() { executor.append(mailbox.discard()) }
    let dropped = timers.compactMap { $0?.dropped }
    endpoints.forEach { ($0 as? TaskEndpoint)?.reactorEnded() }
    endpoints = EndpointTable()
    timers = []
    observers = []
    unflushed = []
    deferred = []
    for body in dropped { body() }
    executor.abandon()
    mailbox.end()
  }

  /// Shuts the reactor down gracefully, as described for `run`. Further calls do nothing.
  public func stop() {
    guard !isStopping else { return }
    isStopping = true
    flushSenders()
    core.closeAll(flush: true)
  }

  var hasNothingLeft: Bool {
    let statistics = statistics
    return statistics.connections == 0 && statistics.listeners == 0 && files.isEmpty
      && deferred.isEmpty && executor.isIdle
  }

  /// Adds an observer of event loop iterations. It is kept alive until `run` returns.
  package func addTurnObserver(_ observer: any TurnObserver) { observers.append(observer) }

  /// Busy-polls for this long instead of sleeping, which saves a wake-up when input is expected
  /// soon.
  package func poll(nanoseconds: UInt64) { core.poll(nanoseconds: nanoseconds) }

  /// Busy-polls before sleeping whenever recent waits were brief.
  package func pollAdaptively() { core.pollAdaptively() }

  /// Submits the queued sends and writes before the iteration ends. Works only with io_uring and
  /// without TLS.
  package func submit() {
    flushSenders()
    core.submit()
  }

  /// Flushes a sender once, before the next sends are submitted. At the end of an iteration that is
  /// after all observers, which may have more for it.
  package func flushBeforeSubmitting(_ sender: any BufferedSender) { unflushed.append(sender) }

  private func flushSenders() {
    while let sender = unflushed.popLast() { sender.flush() }
  }

  /// Whether the frame being delivered is the last input of this iteration.
  package var isAtLastFrame: Bool { lastFramed.map { !core.framesFollow($0) } ?? false }

  private func deliver(_ events: ReactorCore.Events) {
    for index in 0..<events.count {
      let event = events[index]
      switch event.kind {
      case CYC_EVENT_READABLE:
        core.showInput(of: event, to: endpoints[event.user])
      case CYC_EVENT_FRAMES:
        if index == events.count - 1 { lastFramed = event.connection }
        deliverFrames(of: event.connection, event.user)
        lastFramed = nil
      case CYC_EVENT_ACCEPTED, CYC_EVENT_CONNECTED:
        if event.kind == CYC_EVENT_ACCEPTED { endpoints.retain(event.user) }
        endpoints[event.user].opened(event.connection)
      case CYC_EVENT_INPUT_ENDED:
        guard core.settleEnd(event.connection) else { break }
        if endpoints[event.user].inputEnded(event.connection) == .close {
          core.close(event.connection, flush: true, reason: .endOfInput)
        }
      case CYC_EVENT_DRAINED:
        guard core.isOpen(event.connection) else { break }
        endpoints[event.user].drained(event.connection)
      case CYC_EVENT_CLOSED:
        endpoints[event.user].closed(event.connection, event.reason)
        endpoints.release(event.user)
      case CYC_EVENT_LISTENER_CLOSED:
        endpoints.release(event.user)
      case CYC_EVENT_REFUSED:
        frameFaults.noteRefusal(event.result, from: core.peer(event.connection), at: now)
      case CYC_EVENT_FILE:
        let (completion, token) = files.remove(event.user)
        if let bytes = event.takenBytes {
          completion.completed(token, bytes: bytes)
        } else {
          completion.completed(token, result: event.result)
        }
      case CYC_EVENT_TIMER:
        fire(event.id)
      default:
        break  // a wake: the mailbox is drained every turn
      }
    }
  }

  private func deliverFrames(of connection: ConnectionID, _ user: UInt64) {
    guard let viewer = endpoints.viewer(user) else {
      let endpoint = endpoints[user]
      while let frame = core.nextFrame(connection) {
        endpoint.received(connection, frame: Bytes(frame))
      }
      return
    }
    while let next = core.nextFrame(connection) {
      // Swift 6.2 generates invalid SIL for a span that borrows the variable of a `while let`.
      let frame = next
      shownFrame = frame
      viewer.received(connection, frame: frame.span)
      shownFrame = nil
      frame.release()
    }
  }

  private func runDeferred() {
    guard !deferred.isEmpty else { return }
    let calls = deferred
    deferred = []
    for call in calls { call() }
  }

  // MARK: Listeners and connections

  /// Listens on an address and reports accepted connections to `endpoint`.
  ///
  /// Port 0 lets the system choose a port, which `Listener.address` reports. To listen on one port
  /// from several reactors, use `.first` on the first and `.joined` on the others; see
  /// `PortSharing`. Throws `.listenFailed`.
  public func listen(
    on address: SocketAddress, backlog: Int = 4096, sharing: PortSharing = .none,
    mode: Mode = .stream, tls: TLS? = nil, deadlines: Deadlines = Deadlines(),
    endpoint: any Endpoint
  ) throws(TransportError) -> Listener {
    guard !isStopping else {
      throw TransportError(.listenFailed, "cannot listen on \(address): the reactor is stopping")
    }
    let user = endpoints.insert(endpoint)
    do {
      let (id, bound) = try core.listen(
        on: address, backlog: backlog, sharing: sharing, frameMaximum: mode.frameMaximum,
        deadlines: deadlines, tls: tls ?? configuration.tls(of: mode), user: user)
      if mode != .stream, configuration.isInsecure, !bound.isLoopback {
        logger.warning("\(bound) admits anyone, because of --insecure or CYCLADES_INSECURE")
      }
      return Listener(reactor: self, id: id, address: bound)
    } catch {
      endpoints.release(user)
      throw error
    }
  }

  func close(_ listener: Listener) { core.closeListener(listener.id) }

  /// Starts connecting. `endpoint` receives `opened`, or `closed` with the reason.
  public func connect(
    to address: SocketAddress, mode: Mode = .stream, tls: TLS? = nil,
    timeout: Duration = .seconds(5), deadlines: Deadlines = Deadlines(), endpoint: any Endpoint
  ) -> ConnectionID {
    let user = endpoints.insert(endpoint)
    if !isStopping,
      let connection = core.connect(
        to: address, timeout: timeout, frameMaximum: mode.frameMaximum, deadlines: deadlines,
        tls: tls ?? configuration.tls(of: mode), user: user)
    {
      return connection
    }
    endpoints.release(user)
    refusedConnects += 1
    let connection = ConnectionID(rawValue: refusedConnects << 32 | UInt64(UInt32.max))
    let reason = isStopping ? CloseReason.local : CloseReason.failed
    deferred.append { endpoint.closed(connection, reason) }
    return connection
  }

  /// Queues bytes by reference. They are sent at the end of the event loop iteration.
  public func send(_ connection: ConnectionID, _ bytes: Bytes) { core.send(connection, bytes) }

  /// Queues a part of the current input without a copy or an allocation. Call it only inside
  /// `received`; the range is relative to that call's span.
  ///
  /// The part retains its whole block until it is sent. A block has `receiveBlockSize` bytes, or
  /// the size of the connection's messages if they are larger.
  public func send(_ connection: ConnectionID, received range: Range<Int>) {
    core.send(connection, shareReference(range))
  }

  /// Queues a copy of bytes, coalesced with earlier copies for this connection.
  public func send(_ connection: ConnectionID, copying bytes: RawSpan) {
    core.send(connection, copying: bytes)
  }

  /// Queues a copy of an array's bytes.
  public func send(_ connection: ConnectionID, copying bytes: [UInt8]) {
    core.send(connection, copying: bytes)
  }

  /// Queues a copy of a string's UTF-8.
  public func send(_ connection: ConnectionID, copying text: String) {
    core.send(connection, copying: text)
  }

  /// Queues what `body` writes in place, at most `limit` bytes.
  ///
  /// `body` must not queue anything on the connection itself. It is not called if the connection is
  /// closed.
  public func write(
    _ connection: ConnectionID, atMost limit: Int, _ body: (inout OutputRawSpan) -> Void
  ) {
    core.write(connection, atMost: limit, body)
  }

  /// The number of bytes queued and not yet taken by the kernel.
  public func queuedBytes(_ connection: ConnectionID) -> Int { core.queuedBytes(connection) }

  /// Reports `drained` once when the send queue becomes empty, even if it never exceeded the high
  /// watermark. Does nothing if the queue is already empty.
  public func reportWhenEmpty(_ connection: ConnectionID) { core.awaitEmpty(connection) }

  /// Whether the connection is open for input and output.
  public func isOpen(_ connection: ConnectionID) -> Bool { core.isOpen(connection) }

  /// Stops input events until `resumeReading`, for backpressure. Arriving data is buffered, and the
  /// peer blocks once the reactor's and the system's buffers are full.
  public func pauseReading(_ connection: ConnectionID) { core.pause(connection) }

  /// Undoes `pauseReading`. Unconsumed input is delivered again in the next event loop iteration.
  public func resumeReading(_ connection: ConnectionID) { core.resume(connection) }

  /// Half-closes the connection once the send queue is flushed: the peer sees end of input, and
  /// this side keeps receiving. Bytes queued afterwards are dropped.
  ///
  /// The connection closes as `endOfInput` once the peer has finished too and `inputEnded` has
  /// returned.
  public func finishSending(_ connection: ConnectionID) { core.finishOutput(connection) }

  /// Closes a connection: with `flush` after the send queue is sent or `flushTimeout` expires,
  /// otherwise at once.
  ///
  /// The endpoint receives no more events except `closed`, with `reason`, in a later iteration.
  public func close(_ connection: ConnectionID, flush: Bool, reason: CloseReason = .local) {
    core.close(connection, flush: flush, reason: reason)
  }

  /// Whether the peer has finished sending or disconnected, even if earlier input is still
  /// undelivered. Costs a system call.
  package func hasEnded(_ connection: ConnectionID) -> Bool { core.hasEnded(connection) }

  /// Keeps a stream connection open after its peer has reset it. The input that has arrived is then
  /// delivered up to its end, and output is discarded.
  package func outliveReset(_ connection: ConnectionID, _ outlives: Bool) {
    core.outliveReset(connection, outlives)
  }

  /// Whether the connection has outlived a reset.
  package func isReset(_ connection: ConnectionID) -> Bool { core.isReset(connection) }

  /// Whether the connection has a backlog, part of which the peer's machine has acknowledged recently.
  /// Costs system calls.
  package func isTransferring(_ connection: ConnectionID, within duration: Duration) -> Bool {
    core.isTransferring(
      connection, milliseconds: UInt32(clamping: duration.nanosecondsClamped / 1_000_000))
  }

  /// The received bytes that are not delivered yet, such as the beginning of a frame.
  package func bufferedBytes(_ connection: ConnectionID) -> Int { core.bufferedBytes(connection) }

  /// Overrides ``ReactorConfiguration/keepalive`` for one connection; 0 seconds turn it off.
  package func setKeepalive(_ connection: ConnectionID, _ seconds: Int) {
    core.setKeepalive(connection, UInt32(clamping: seconds))
  }

  /// The peer's address; nil when the connection is gone.
  public func peerAddress(_ connection: ConnectionID) -> SocketAddress? { core.peer(connection) }

  /// Retains a part of the current input without a copy. Call it only inside `received`; the range
  /// is relative to that call's span.
  public func share(_ range: Range<Int>) -> Bytes { Bytes(shareReference(range)) }

  /// Retains `bytes` without a copy if they are a large part of the current input. Returns `nil`
  /// for other bytes, and for a part so small that it would pin too much memory.
  package func keep(_ bytes: RawSpan) -> Bytes? { core.keepInput(bytes).map { Bytes($0) } }

  func shareReference(_ range: Range<Int>) -> SliceReference {
    shownFrame?.share(range) ?? core.shareInput(range)
  }

  // MARK: Files

  /// Writes slices consecutively to a file at `offset`, as one vectored write.
  ///
  /// With `durable`, the bytes and the metadata needed to read them are on stable storage when the
  /// write completes (`RWF_DSYNC`, or `fdatasync` where that is refused). File operations are not
  /// ordered: wait for one to complete before starting another that depends on it. The descriptor
  /// must stay open until then.
  package func write(
    _ slices: [Bytes], to file: Int32, at offset: Int64, durable: Bool,
    completion: any FileCompletion, token: UInt64
  ) {
    let user = files.insert(completion, token)
    let result = core.writeFile(file, slices, offset: offset, durable: durable, user: user)
    if result < 0 { fail(user, result) }
  }

  /// Reads up to `byteCount` bytes at `offset` into one block, fewer only at the end of the file.
  ///
  /// The completion receives `completed(_:bytes:)`, or `completed(_:result:)` with a negative error
  /// number, which is `-ENOBUFS` if the pool has no block of that size.
  package func read(
    _ byteCount: Int, from file: Int32, at offset: Int64, completion: any FileCompletion,
    token: UInt64
  ) {
    let user = files.insert(completion, token)
    let result = core.readFile(file, byteCount: byteCount, offset: offset, user: user)
    if result < 0 { fail(user, result) }
  }

  /// Makes what was written to a file durable (`fdatasync`); the completion's result is 0.
  package func sync(_ file: Int32, completion: any FileCompletion, token: UInt64) {
    let user = files.insert(completion, token)
    let result = core.syncFile(file, user: user)
    if result < 0 { fail(user, result) }
  }

  private func fail(_ user: UInt64, _ result: Int) {
    deferred.append { [unowned self] in
      let (completion, token) = files.remove(user)
      completion.completed(token, result: result)
    }
  }

  // MARK: Timers

  /// Calls `body` once, in the first event loop iteration after `delay`. Timers fire in order of
  /// deadline.
  ///
  /// - Complexity: O(log *n*) for *n* pending timers.
  @discardableResult
  public func schedule(after delay: Duration, _ body: @escaping () -> Void) -> Timer {
    schedule(after: delay, body, orDropped: nil)
  }

  /// The time until the next multiple of `interval`. Periodic timers that use it share their wake-ups.
  package func delay(untilMultipleOf interval: Duration) -> Duration {
    let step = max(1, interval.nanosecondsClamped)
    return .nanoseconds(step - core.now % step)
  }

  /// Calls `dropped` instead of `body` when the reactor ends before the timer does.
  func schedule(
    after delay: Duration, _ body: @escaping () -> Void, orDropped dropped: (() -> Void)?
  ) -> Timer {
    let id = core.addTimer(at: core.now &+ delay.nanosecondsClamped)
    let slot = ConnectionID(rawValue: id).slot
    while timers.count <= slot { timers.append(nil) }
    timers[slot] = TimerActions(fire: body, dropped: dropped)
    return Timer(id: id)
  }

  /// Cancels a timer. Does nothing if it has already fired or been cancelled.
  public func cancel(_ timer: Timer) {
    guard core.cancelTimer(timer.id) else { return }
    timers[ConnectionID(rawValue: timer.id).slot] = nil
  }

  private func fire(_ id: UInt64) {
    let slot = ConnectionID(rawValue: id).slot
    guard core.settleTimer(id), let timer = timers[slot] else { return }
    timers[slot] = nil
    timer.fire()
  }
}

/// A listening socket; closed by `close` or with its reactor.
public final class Listener {
  private unowned let reactor: Reactor
  private var isOpen = true
  let id: UInt64
  /// The address it is bound to, with the port that the system chose for 0.
  public let address: SocketAddress

  init(reactor: Reactor, id: UInt64, address: SocketAddress) {
    self.reactor = reactor
    self.id = id
    self.address = address
  }

  /// Stops accepting. Accepted connections stay open, except those still in their TLS handshake,
  /// which the endpoint has not seen. Call it on the reactor's thread.
  public func close() {
    guard isOpen else { return }
    isOpen = false
    reactor.close(self)
  }
}

extension Mode {
  /// 0 stands for a stream.
  var frameMaximum: UInt32 {
    switch self {
    case .stream: return 0
    case .frames(let maximumSize):
      precondition((16...1 << 30).contains(maximumSize), "maximumSize must be in 16...1 GiB")
      return UInt32(maximumSize)
    }
  }
}

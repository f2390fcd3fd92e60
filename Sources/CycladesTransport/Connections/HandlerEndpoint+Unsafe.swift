/// An endpoint that gives every connection a handler of its own.
///
/// Handlers are stored in place in chunks of 64, indexed by the connection's slot, so their
/// addresses never change and an idle connection costs only the size of its handler. There is no
/// reference counting, locking or allocation per message. A message costs one call through the
/// endpoint's witness table, into which the handler's code is specialised, whatever its module.
@safe public final class HandlerEndpoint<Handler: ConnectionHandler & ~Copyable>: Endpoint {
  @unsafe @usableFromInline struct Chunk {
    @usableFromInline let handlers: UnsafeMutablePointer<Handler>
    /// Bit *i* is set when handler *i* is alive.
    @usableFromInline var alive: UInt64

    @usableFromInline init() {
      unsafe handlers = .allocate(capacity: 64)
      unsafe alive = 0
    }
  }

  @usableFromInline unowned(unsafe) let reactor: Reactor
  private let make: (ConnectionID) -> Handler
  /// The chunks; nil where none was needed yet. This is raw memory because an array would be
  /// checked for uniqueness and exclusive access on every message.
  @usableFromInline private(set) var chunks: UnsafeMutablePointer<Chunk?>
  @usableFromInline private(set) var chunkCount = 0

  /// Makes an endpoint for connections of `reactor`; `make` makes the handler of an opened
  /// connection.
  public init(on reactor: Reactor, make: @escaping (ConnectionID) -> Handler) {
    unsafe self.reactor = reactor
    self.make = make
    unsafe chunks = .allocate(capacity: 0)
  }

  deinit {
    for index in 0..<chunkCount {
      guard var chunk = unsafe chunks[index] else { continue }
      while unsafe chunk.alive != 0 {
        let bit = unsafe chunk.alive.trailingZeroBitCount
        unsafe (chunk.handlers + bit).deinitialize(count: 1)
        unsafe chunk.alive &= chunk.alive - 1
      }
      unsafe chunk.handlers.deallocate()
    }
    unsafe chunks.deinitialize(count: chunkCount)
    unsafe chunks.deallocate()
  }

  /// Calls `body` with the connection's handler. Returns nil if the connection is not open.
  ///
  /// Use it to send a reply that becomes ready after the call that requested it. Do not call it
  /// from inside a call to the same handler.
  public func withHandler<R>(
    of connection: ConnectionID, _ body: (inout Handler, inout ConnectionIO) -> R
  ) -> R? {
    guard unsafe reactor.isOpen(connection), let handler = unsafe handler(connection) else {
      return nil
    }
    var io = unsafe ConnectionIO(reactor: reactor, connection: connection)
    return unsafe body(&handler.pointee, &io)
  }

  /// Makes the connection's handler.
  public func opened(_ connection: ConnectionID) {
    let (index, bit) = connection.slot.quotientAndRemainder(dividingBy: 64)
    if index >= chunkCount { grow(to: max(index + 1, 2 * chunkCount)) }
    if unsafe chunks[index] == nil { unsafe chunks[index] = Chunk() }
    unsafe (chunks[index]!.handlers + bit).initialize(to: make(connection))
    unsafe chunks[index]!.alive |= 1 << UInt64(bit)
    if let handler = unsafe handler(connection) {
      var io = unsafe ConnectionIO(reactor: reactor, connection: connection)
      unsafe handler.pointee.opened(&io)
    }
  }

  private func grow(to count: Int) {
    let larger = UnsafeMutablePointer<Chunk?>.allocate(capacity: count)
    unsafe larger.moveInitialize(from: chunks, count: chunkCount)
    unsafe (larger + chunkCount).initialize(repeating: nil, count: count - chunkCount)
    unsafe chunks.deallocate()
    unsafe chunks = larger
    chunkCount = count
  }

  /// Passes input to the connection's handler.
  @inlinable
  public func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    guard let handler = unsafe handler(connection) else {
      return Progress(consumed: bytes.byteCount)
    }
    var io = unsafe ConnectionIO(reactor: reactor, connection: connection)
    return unsafe handler.pointee.received(bytes, &io)
  }

  /// Passes a frame to the connection's handler.
  @inlinable
  public func received(_ connection: ConnectionID, frame: RawSpan) {
    guard let handler = unsafe handler(connection) else { return }
    var io = unsafe ConnectionIO(reactor: reactor, connection: connection)
    unsafe handler.pointee.received(frame: frame, &io)
  }

  /// Forwards to the connection's handler.
  public func inputEnded(_ connection: ConnectionID) -> InputEnd {
    guard let handler = unsafe handler(connection) else { return .close }
    var io = unsafe ConnectionIO(reactor: reactor, connection: connection)
    return unsafe handler.pointee.inputEnded(&io)
  }

  /// Forwards to the connection's handler.
  public func drained(_ connection: ConnectionID) {
    guard let handler = unsafe handler(connection) else { return }
    var io = unsafe ConnectionIO(reactor: reactor, connection: connection)
    unsafe handler.pointee.drained(&io)
  }

  /// Forwards to the connection's handler, then destroys it.
  public func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let handler = unsafe handler(connection) else { return }
    unsafe handler.pointee.closed(reason)
    unsafe handler.deinitialize(count: 1)
    let (index, bit) = connection.slot.quotientAndRemainder(dividingBy: 64)
    unsafe chunks[index]!.alive &= ~(1 << UInt64(bit))
  }

  @inlinable @inline(__always)
  func handler(_ connection: ConnectionID) -> UnsafeMutablePointer<Handler>? {
    let slot = connection.slot
    guard slot >> 6 < chunkCount, let chunk = unsafe chunks[slot >> 6],
      unsafe chunk.alive & (1 << UInt64(slot & 63)) != 0
    else { return nil }
    return unsafe chunk.handlers + (slot & 63)
  }
}

extension HandlerEndpoint: FrameViewer where Handler: ~Copyable {}

/// The limits and the I/O backend of one reactor. Sizes are in bytes.
public struct ReactorConfiguration: Sendable {
  /// An I/O backend.
  public enum IO: String, Sendable, CaseIterable {
    /// io_uring, or epoll where the kernel refuses it, as Docker's default profile does.
    case auto
    /// io_uring or an error.
    case uring
    /// epoll, with threads for files.
    case epoll
  }

  /// The I/O backend. With `.auto`, the default, the environment variable `CYCLADES_IO` can select
  /// one by name.
  public var io = IO.auto
  /// The memory budget for all of the reactor's buffers. Stream input may use three quarters of it;
  /// a connection that needs more is closed as `outOfBuffers`. Default 1 GiB.
  public var poolBudgetBytes = 1 << 30
  /// The maximum number of receive blocks provided to the kernel for stream input, shared by all
  /// connections. Only as many are provided as the busiest iterations use. Default 1024.
  public var receiveBlocks = 1024
  /// The size of a receive block, at most 256 KiB. Default 64 KiB: a large message costs an eighth
  /// less in one receive than in four, and a small one touches only the first cache lines.
  public var receiveBlockSize = 64 << 10
  /// The maximum number of accepted connections; further ones are closed at once. Default 65,536.
  public var connectionsMax = 65_536
  /// The maximum unconsumed input of one stream connection. Default 512 MiB + 64 KiB.
  public var inputLimit = (512 << 20) + (64 << 10)
  /// The send queue size above which a connection is under backpressure. Default 1 MiB.
  public var sendHighWatermark = 1 << 20
  /// The size at which a send queue that exceeded the high watermark is reported `drained`. Default
  /// 256 KiB.
  public var sendLowWatermark = 256 << 10
  /// A send queue above this closes the connection. Default 768 MiB.
  public var sendCap = 768 << 20
  /// How long a flushing close may take before it becomes an abort. Default 5 s.
  public var flushTimeout = Duration.seconds(5)

  /// The TLS settings of framed connections and listeners that are given none of their own.
  ///
  /// Framed connections link the processes of one system. With a private CA as the roots and `.any`
  /// as the server, a process talks only to that system's processes. The default, `nil`, means no
  /// TLS.
  public var frameTLS: TLS?
  /// The secret of those connections and listeners. With `frameTLS` too, a peer needs one of the two.
  public var secret: Secret?
  /// Whether they also work in plaintext, with peers that have neither. A cluster's ports beyond
  /// loopback need `secret`, `frameTLS` with roots, or this.
  public var isInsecure = false

  /// The system's send buffer of every connection; `nil`, the default, lets the system tune it.
  public var socketSendBufferBytes: Int?
  /// The system's receive buffer of every connection; `nil`, the default, lets the system tune it.
  public var socketReceiveBufferBytes: Int?

  /// The idle time after which TCP keepalive probes start, in whole seconds; `nil` turns them off.
  /// A connection that answers none of three probes within the same time again is closed. Default
  /// 30 s.
  public var keepalive: Duration? = .seconds(30)
  /// A connection whose sent bytes stay unacknowledged for this long is closed; `nil` leaves it to
  /// the system (`TCP_USER_TIMEOUT`). Default 60 s.
  public var userTimeout: Duration? = .seconds(60)

  /// The simulated host that the reactor runs on. The default, `nil`, means the real machine.
  package var residence: Residence?

  /// Makes a configuration with the defaults.
  public init() {}

  /// The backend to use: `io`, or the one that `CYCLADES_IO` names if `io` is `.auto`.
  func resolvedIO() throws(TransportError) -> IO {
    guard io == .auto, let name = environmentVariable("CYCLADES_IO") else {
      return io
    }
    guard let choice = IO(rawValue: name) else {
      throw TransportError(
        .invalidConfiguration,
        "CYCLADES_IO is \"\(name)\": it must be one of auto, uring, epoll")
    }
    return choice
  }

  func tls(of mode: Mode) -> TLS? { mode == .stream ? nil : securing(frameTLS) }

  func validate() throws(TransportError) {
    func check(_ holds: Bool, _ message: String) throws(TransportError) {
      if !holds { throw TransportError(.invalidConfiguration, message) }
    }
    try check(poolBudgetBytes > 0, "poolBudgetBytes must be positive")
    try check((1...32_768).contains(receiveBlocks), "receiveBlocks must be in 1...32768")
    try check(
      (64...256 << 10).contains(receiveBlockSize), "receiveBlockSize must be in 64...262144")
    try check((1...1 << 20).contains(connectionsMax), "connectionsMax must be in 1...1048576")
    try check((1...1 << 30).contains(inputLimit), "inputLimit must be in 1...1 GiB")
    for bytes in [socketSendBufferBytes, socketReceiveBufferBytes].compactMap({ $0 }) {
      try check((1...1 << 30).contains(bytes), "socket buffer sizes must be in 1...1 GiB")
    }
    if let keepalive {
      try check(
        (.seconds(1)...(.seconds(32_767))).contains(keepalive),
        "keepalive must be nil or in 1...32767 seconds")
    }
    if let userTimeout {
      try check(
        (.milliseconds(1)...(.seconds(86_400))).contains(userTimeout),
        "userTimeout must be nil or in 1 ms...1 day")
    }
    try check(
      sendLowWatermark >= 0 && sendLowWatermark <= sendHighWatermark
        && sendHighWatermark <= sendCap,
      "0 <= sendLowWatermark <= sendHighWatermark <= sendCap must hold")
  }
}

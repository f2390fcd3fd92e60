public import CycladesTransport

#if Tracing
  public import Tracing
#endif

/// The settings of a ``StoreClient``.
public struct StoreClientConfiguration: Sendable {
  /// How long a command may take, including retries, before it fails with `timedOut`.
  public var timeout = Duration.seconds(10)
  /// How long a connection with a pending reply may make no progress, in sending that request or in
  /// receiving any reply. The connection is then closed and its commands are retried.
  public var replyTimeout = Duration.seconds(3)
  /// How long one attempt to connect may take.
  public var connectTimeout = Duration.seconds(1)
  /// The maximum number of commands without a reply. Further commands fail with `overloaded`.
  public var commandsMax = 65_536
  /// The maximum number of blocking commands and watches at a time, each of which has a connection
  /// of its own; all subscriptions together count as one. Further ones fail with `overloaded`.
  public var dedicatedConnectionsMax = 1024
  /// The memory for the unread messages of one subscription. Further ones are dropped, and the
  /// subscription throws `messagesLost` in their place.
  public var subscriptionBufferBytes = 8 << 20
  /// The password of the servers, if they have one.
  public var password: String?
  /// The ACL user to authenticate as.
  public var user = "default"
  /// The TLS settings. The default, `nil`, means no encryption.
  public var tls: TLS?
  /// The connection name shown by `CLIENT LIST`: letters, digits and the like.
  public var name = ""
  #if Tracing
    /// Makes a span for each command, pipeline and transaction; `nil` for none. The default is the
    /// bootstrapped tracer. Only with the package trait "Tracing".
    public var tracer: (any Tracer)? = InstrumentationSystem.tracer
  #endif

  /// Makes a configuration with the defaults.
  public init() {}
}

extension StoreClientConfiguration {
  /// Opens a connection to a node, which must then be sent `greeting`.
  func connect(to address: NodeAddress, on executor: ReactorExecutor) async throws -> Connection {
    try await Connection.connect(
      to: SocketAddress.resolve(host: address.host, port: address.port), on: executor,
      tls: tls?.naming(address.host), timeout: connectTimeout)
  }

  /// The first command of every connection: it selects RESP3 and authenticates.
  var greeting: StoreCommand {
    var hello = StoreCommand("HELLO", 3)
    if let password { hello.append(contentsOf: ["AUTH", user, password]) }
    if !name.isEmpty { hello.append(contentsOf: ["SETNAME", name]) }
    return hello
  }
}

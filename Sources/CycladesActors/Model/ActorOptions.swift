import CycladesState
import CycladesSupport

/// The layout, timeouts and limits of an ``ActorCluster``.
public struct ActorOptions: Sendable {
  /// The number of shards, from 1 to 1024. The same on all nodes, and never changed.
  public var shards = 32
  /// The nodes that hold each shard. The same on all nodes, and never changed.
  public var replicationFactor = 3
  /// The version of this release, from 1. Raise it when a release stores or sends something that the
  /// previous one cannot read, and have that wait for ``DurableActor/appVersionInForce``.
  public var appVersion = 1
  /// How long a caller waits, through failovers, before its call fails; at most 30 minutes.
  public var callTimeout = Duration.seconds(60)
  /// How long a method may run. Then its task is cancelled, and its changes are discarded.
  public var methodTimeout = Duration.seconds(30)
  /// How long a stop or a move of a shard waits for running methods. Then they are cancelled, and run
  /// again at the next leader.
  public var drainTimeout = Duration.seconds(10)
  /// An actor without calls is evicted from memory after one to two times this long.
  public var idleTimeout = Duration.seconds(120)
  /// About how many idle actors a node keeps active. Beyond that they are evicted earlier.
  public var activationsMax = 100_000
  /// The largest encoded state of an actor, in bytes, without the entries of durable collections.
  public var stateBytesMax = 4 << 20
  /// The most bytes in the encoded entries of all durable collections of an actor.
  public var collectionBytesMax = 1 << 30
  /// The most bytes that a node's replicas store in states, timers and idempotency keys. There,
  /// calls that would store more are refused, and such messages wait. `nil` takes the value of the
  /// node's configuration, which by default has no limit.
  public var storedBytesMax: Int?
  /// About the most memory that a node gives to write buffers and active actors. All other states and
  /// idempotency keys are only on disk. `nil` takes a quarter of the machine's or the cgroup's memory, or
  /// `storedBytesMax` if that is less. Give all nodes the same.
  public var memoryBytesMax: Int?
  /// The most bytes in the arguments of a call or message, and in a result.
  public var messageBytesMax = 1 << 20
  /// The most calls that wait for one actor.
  public var queuedCallsMax = 10_000
  /// The number of waiting messages at which a mailbox is full. It also is at 64 MiB.
  public var mailboxMax = 10_000
  /// A message or timer is set aside when it has failed this often; `nil` retries it without end. A type's
  /// ``DurableActor/retryPolicy`` may have a limit of its own.
  public var messageAttemptsMax: Int?
  /// Whether a new release refuses to start, and holds the app version back, if it cannot read the
  /// stored actors. The status reports them either way.
  public var checksRelease = true
  /// Whether that includes pending timers whose method or arguments it does not know. Such a timer
  /// fails when it fires.
  public var checksTimers = true
  /// The names of stored types that the app no longer has. Their states stay until they are deleted,
  /// and their messages and timers are set aside.
  public var retiredTypes: Set<String> = []
  /// What methods get from ``ActorCluster/dependency(_:)``.
  public var dependencies = ActorDependencies()

  /// Replaces the size at which a shard's buffer is sealed, for tests.
  package var sealBytes: Int?

  /// The longest key or name of a timer, in bytes.
  static let keyBytesMax = 1024

  /// Makes the default options.
  public init() {}

  func completed(by configuration: ReplicatedConfiguration) -> ActorOptions {
    var options = self
    options.storedBytesMax = storedBytesMax ?? configuration.storedBytesMax
    return options
  }

  var memoryBudget: Int {
    if let memoryBytesMax { return memoryBytesMax }
    let share = (SystemLimits().memoryBytes ?? 4 << 30) / 4
    return max(16 << 20, min(share, storedBytesMax ?? .max))
  }

  func validate() throws(ReplicationError) {
    guard (1...Int(Int32.max)).contains(appVersion) else {
      throw ReplicationError(
        .badConfiguration,
        "`ActorOptions.appVersion` is \(appVersion), but must be between 1 and \(Int32.max) "
          + "(not done)")
    }
    let isValid: KeyValuePairs<String, Bool> = [
      "callTimeout": callTimeout > .zero && callTimeout <= CallKeys.timeoutMax,
      "methodTimeout": methodTimeout > .zero, "idleTimeout": idleTimeout > .zero,
      "drainTimeout": drainTimeout >= .zero && drainTimeout <= CallKeys.timeoutMax,
      "activationsMax": activationsMax > 0, "stateBytesMax": stateBytesMax > 0,
      "collectionBytesMax": collectionBytesMax > 0,
      "storedBytesMax": storedBytesMax.map { $0 > 0 } ?? true,
      "memoryBytesMax": memoryBytesMax.map { $0 > 0 } ?? true,
      "messageBytesMax": messageBytesMax > 0, "queuedCallsMax": queuedCallsMax > 0,
      "mailboxMax": mailboxMax > 0, "messageAttemptsMax": messageAttemptsMax.map { $0 > 0 } ?? true,
    ]
    guard let name = isValid.first(where: { !$0.value })?.key else { return }
    let limit = name == "callTimeout" || name == "drainTimeout" ? ", and at most 30 minutes" : ""
    throw ReplicationError(
      .badConfiguration, "`ActorOptions.\(name)` must be positive\(limit) (not done)")
  }
}

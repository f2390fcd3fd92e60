internal import CycladesClient
internal import CycladesMapReduce
internal import CycladesStatus
internal import CycladesTransport

/// A connection to a shard's leader, which reconnects after a failure or a failover.
///
/// Commands may be sent more than once, so they must be idempotent or carry a session's sequence
/// number.
struct ShardLink: ~Copyable {
  private let slot: Int
  private let nodes: [String]
  private let executor: ReactorExecutor
  private let cancellation: JobCancellation
  private var dialogue: ServerDialogue?

  private let timeout: Duration
  /// The timeout for one reply.
  private static let replyTimeout = Duration.seconds(5)

  /// Transient errors, which are retried.
  private static let transientKinds: Set = [
    "MOVED", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "UNKNOWNOUTCOME", "CLOSED",
  ]

  /// - Parameters:
  ///   - slot: Any slot of the shard.
  ///   - nodes: Client addresses of some nodes. One reachable node is enough.
  ///   - executor: Runs the connection.
  ///   - timeout: How long to retry while the shard has no leader.
  ///   - cancellation: Stops the retries.
  init(
    toShardOf slot: Int, through nodes: [String], on executor: ReactorExecutor,
    timeout: Duration = .seconds(30), cancellation: JobCancellation = JobCancellation()
  ) {
    self.slot = slot
    self.nodes = nodes
    self.executor = executor
    self.timeout = timeout
    self.cancellation = cancellation
  }

  /// Sends a command, retrying until it gets a reply.
  ///
  /// Throws `StoreServerError` for a permanent error, or the last transient error after the
  /// timeout.
  mutating func ask(_ words: [[UInt8]]) async throws -> StoreReply {
    let deadline = ContinuousClock.now + timeout
    while true {
      do {
        if dialogue == nil { dialogue = try await connect() }
        if let reply = try await dialogue?.ask(words, within: ShardLink.replyTimeout) {
          return reply
        }
      } catch let error as StoreServerError where !ShardLink.transientKinds.contains(error.kind) {
        throw error
      } catch {
        dialogue = nil
        try Task.checkCancellation()
        try cancellation.check()
        guard ContinuousClock.now < deadline else { throw error }
        try await executor.sleep(for: .milliseconds(50))
      }
    }
  }

  private func connect() async throws -> ServerDialogue {
    var failure: any Error = StoreServerError("CLUSTERDOWN no node address given")
    for node in nodes {
      do {
        let address = try SocketAddress(parsing: node)
        let report = try await StatusReport.fetch(from: address)
        return try await ServerDialogue.begin(
          with: try report.leader(ofSlot: slot, asked: address), on: executor,
          timeout: .seconds(2))
      } catch {
        failure = error
      }
    }
    throw failure
  }
}

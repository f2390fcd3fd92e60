import CycladesOperations
import CycladesPaxos
import CycladesState

/// Measures a node's states for `storedBytesMax`. `apply` is opaque, so it encodes copies of them.
struct StateMeter<State: ReplicatedState>: Sendable {
  let limit: MemoryLimit
  private let coder: CommandCoder<State>
  private let shards: Int
  private let monitor: AppMonitor?

  private static var intervalMin: Duration { .milliseconds(50) }
  /// Measuring takes at most a tenth of a core.
  private static var pauseFactor: Int { 9 }

  /// `nil` without a limit, and for actors, which count their bytes.
  init?(_ configuration: ReplicatedConfiguration, shards: Int, _ coder: CommandCoder<State>) {
    guard let bytesMax = configuration.storedBytesMax, !(State.self is any BuiltInState.Type) else {
      return nil
    }
    limit = MemoryLimit(bytesMax: bytesMax, node: configuration.node, shards: shards)
    self.coder = coder
    self.shards = shards
    monitor = configuration.monitor
  }

  func enforce() { coder.refuseGrowth { limit.room > 0 ? nil : limit.refusal } }

  /// Returns after the first measurement, and goes on until `view` throws.
  ///
  /// - Parameter view: Gives this node's replica of a shard, if it has one.
  func start(_ view: @escaping @Sendable (UInt32) async throws -> StateView<State>?) async {
    let first = AsyncStream<Never>.makeStream()
    Task.detached {
      defer { first.continuation.finish() }
      var measured = [UInt64?](repeating: nil, count: shards)
      while true {
        var spent = Duration.zero
        for shard in 0..<UInt32(shards) {
          let view = try await view(shard)
          if exchange(&measured[Int(shard)], with: view?.changeCount) == view?.changeCount {
            continue
          }
          spent += ContinuousClock().measure {
            limit.note(byteCount: view?.encodedByteCount() ?? 0, of: shard)
          }
        }
        enforce()
        monitor?.note(storedBytes: limit.byteCount)
        first.continuation.finish()
        try await Task.sleep(for: max(Self.intervalMin, spent * Self.pauseFactor))
      }
    }
    for await _ in first.stream {}
  }
}

extension Replicated {
  /// Every replica holds the whole state, so none needs to tell the others.
  func limitMemory(_ configuration: ReplicatedConfiguration) async {
    await StateMeter(configuration, shards: 1, coder)?.start { [self] _ in
      if link.isFinished { throw CancellationError() }
      return try? await read(isStale: true) { $0 }
    }
  }
}

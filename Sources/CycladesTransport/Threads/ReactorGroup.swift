public import Logging
import Synchronization

/// A group of reactors (event loops), each on its own thread, that share no state.
///
/// One reactor per core is what the transport is built for. A server listens on all of them with
/// `SO_REUSEPORT`, and the kernel spreads connections over them; a connection stays on its reactor.
public final class ReactorGroup: Sendable {
  private let threads: [ReactorThread]
  private let roundRobin = Atomic<Int>(0)

  /// The executors of the reactors.
  public let executors: [ReactorExecutor]

  /// Starts `count` reactors.
  ///
  /// Throws what `ReactorThread.start` throws, and then nothing is left running.
  public init(
    count: Int = 1, name: String = "reactor",
    configuration: ReactorConfiguration = ReactorConfiguration(), logger: Logger
  ) throws {
    precondition(count > 0, "count must be at least 1")
    var threads: [ReactorThread] = []
    do {
      for number in 0..<count {
        threads.append(
          try ReactorThread.start(
            name: "\(name)-\(number)", configuration: configuration, logger: logger
          ) { _ in })
      }
    } catch {
      for thread in threads { thread.stop() }
      for thread in threads { thread.join() }
      throw error
    }
    self.threads = threads
    executors = threads.map(\.executor)
  }

  /// Returns the next executor, round-robin, to spread work over the reactors.
  public func next() -> ReactorExecutor {
    let number = roundRobin.add(1, ordering: .relaxed).oldValue
    return executors[Int(UInt(bitPattern: number) % UInt(executors.count))]
  }

  /// Stops all reactors gracefully (see `Reactor.run`) and waits for them.
  ///
  /// Stop their users first, such as a server's `run` or a connection pool.
  public func shutdown() async {
    for thread in threads { thread.stop() }
    for thread in threads { await thread.finished() }
  }

  /// The statistics of each reactor: the current ones, or the final ones if it has stopped.
  public func statistics() async -> [ReactorStatistics] {
    var all: [ReactorStatistics] = []
    for (thread, executor) in zip(threads, executors) {
      let now = try? await executor.withReactor { $0.statistics }
      if let figures = now ?? thread.finalStatistics { all.append(figures) }
    }
    return all
  }

  /// The error that ended a reactor, if one failed.
  public var failure: (any Error)? { threads.lazy.compactMap(\.failure).first }
}

/// Runs `body` with reactors that are stopped when it returns or throws.
///
/// `body` runs where the caller does, so it may use the state of the caller's actor.
public nonisolated(nonsending) func withReactors<R: Sendable>(
  count: Int = 1, configuration: ReactorConfiguration = ReactorConfiguration(), logger: Logger,
  _ body: nonisolated(nonsending) (ReactorGroup) async throws -> R
) async throws -> R {
  let group = try ReactorGroup(count: count, configuration: configuration, logger: logger)
  do {
    let result = try await body(group)
    await group.shutdown()
    return result
  } catch {
    await group.shutdown()
    throw error
  }
}

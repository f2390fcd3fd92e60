#if ServiceLifecycle
  public import CycladesState
  public import ServiceLifecycle

  // Only with the package trait "ServiceLifecycle".

  /// A replica as a service: `run` returns on graceful shutdown, and throws if the replica fails.
  ///
  /// List it in the service group before its users, because services shut down in reverse order.
  extension Replicated: Service {}

  /// A service that runs a child service only while a replica leads.
  ///
  /// ```swift
  /// let mailer = LeaderService(on: replica) { token in Mailer(token: token) }
  /// try await ServiceGroup(services: [replica, mailer], logger: logger).run()
  /// ```
  ///
  /// Each term of leadership gets a new child, which is cancelled when the term ends. A graceful
  /// shutdown reaches the child, and the service waits for it. If the child returns or throws while
  /// the replica leads, so does the service.
  public struct LeaderService<State: ReplicatedState, Child: Service>: Service {
    private enum Phase {
      case running
      /// With the error of the last child, unless that was cancelled.
      case idle((any Error)?)
    }

    private let replica: Replicated<State>
    private let makeChild: @Sendable (FencingToken) async throws -> Child

    /// Makes a service that calls `makeChild` with the fencing token of each term.
    public init(
      on replica: Replicated<State>,
      _ makeChild: @escaping @Sendable (FencingToken) async throws -> Child
    ) {
      self.replica = replica
      self.makeChild = makeChild
    }

    /// Runs the child in every term, until a graceful shutdown or a cancellation.
    public func run() async throws {
      let (phases, phase) = AsyncStream<Phase>.makeStream(bufferingPolicy: .bufferingNewest(1))
      phase.yield(.idle(nil))
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
          try await replica.whileLeading { token in
            phase.yield(.running)
            do {
              try await makeChild(token).run()
              phase.yield(.idle(nil))
            } catch {
              phase.yield(.idle(Task.isCancelled ? nil : error))
              throw error
            }
          }
        }
        group.addTask {
          try await gracefulShutdown()
          for await case .idle(let error) in phases {
            if let error { throw error }
            return
          }
        }
        defer { group.cancelAll() }
        try await group.next()
      }
    }
  }
#endif

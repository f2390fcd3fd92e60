public import CycladesStateMachine

extension Replicated {
  /// Like ``propose(_:)``, but applies the command only once for a key, whichever process proposes
  /// it. Until the key expires, later calls get the first one's output or failure. One with another
  /// command is refused as *not done*.
  ///
  /// - Parameters:
  ///   - command: The command.
  ///   - idempotencyKey: 1 to 1,024 bytes.
  ///   - lifetime: How long the replicas keep the key and the result in memory, in log time.
  @discardableResult
  public func propose(
    _ command: State.Command, idempotencyKey: String, lifetime: Duration = .seconds(86400)
  ) async throws -> State.Output {
    try await coder.propose(command, .named(idempotencyKey, lifetime: lifetime), in: calls)
  }

  private var groupEvents: GroupEvents { GroupEvents(calls, group: 0, replica: link.events) }

  /// The events of a type that follow a position or, without one, all that are retained.
  public func events<Event: Codable & Sendable>(
    _ type: Event.Type, after position: EventPosition? = nil
  ) -> EventStream<Event> {
    groupEvents.stream(after: position)
  }

  /// The position of the newest event, read linearizably.
  public func lastEventPosition() async throws(ReplicationError) -> EventPosition {
    try await groupEvents.lastPosition()
  }

  /// Passes each event of a type to `handler` while this replica leads. Call it on every node; it
  /// returns when the task is cancelled or the replica stops.
  ///
  /// Returning acknowledges the event, and throwing has it delivered again after a delay. A failover
  /// may repeat events, so `handler` also gets a key that is the same for each delivery.
  ///
  /// - Parameters:
  ///   - type: The type of the events.
  ///   - name: The name under which the handler's progress is stored. A new one begins with the
  ///     oldest retained event.
  ///   - backlogMax: How many events, of all types, it may be behind. Then commands are refused as
  ///     *not done*, and timers wait.
  ///   - handler: Gets an event and its key.
  public func handle<Event: Codable & Sendable>(
    _ type: Event.Type, name: String, backlogMax: Int = 1_000_000,
    _ handler: @escaping @Sendable (Event, _ key: String) async throws -> Void
  ) async throws {
    try await groupEvents.handle(name: name, backlogMax: backlogMax, handler)
  }

  /// Forgets a handler that no node runs any more, and releases the events that it has not
  /// acknowledged.
  public func removeHandler(_ name: String) async throws(ReplicationError) {
    try await groupEvents.removeHandler(name)
  }
}

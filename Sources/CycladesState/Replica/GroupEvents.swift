package import CycladesStateMachine
import Synchronization

/// Streams and handles the events of one group, for `Replicated`, `Sharded` and their clients.
package struct GroupEvents: Sendable {
  private let sink: any CallSink
  private let group: UInt32
  /// Of this node's replica; `nil` for a client.
  private let replica: ReplicaEvents?

  /// How long a wait lasts that no replica on this node would end.
  private static let pollInterval = Duration.milliseconds(2)...Duration.milliseconds(100)
  private static let retryDelay = Duration.milliseconds(50)...Duration.seconds(30)

  package init(_ sink: any CallSink, group: UInt32, replica: ReplicaEvents?) {
    self.sink = sink
    self.group = group
    self.replica = replica
  }

  private func position(_ index: UInt64) -> EventPosition {
    EventPosition(shard: Int(group), index: index)
  }

  private func read(_ query: EventQuery) async throws(ReplicationError) -> EventQuery.Answer {
    let reply = try await sink.call(.leaderRead, query.encoded, group: group)
    guard let answer = try? EventQuery.Answer(reply, name: query.type) else {
      throw ReplicationError(.notDone, "the leader is stopping, or its release has no events")
    }
    return answer
  }

  package func lastPosition() async throws(ReplicationError) -> EventPosition {
    position(try await read(EventQuery(type: "", after: .max)).last)
  }

  /// Waits through elections for an answer with events, or one that `isFinal`; `nil` if the task
  /// is cancelled or the node has stopped.
  private func next(_ query: inout EventQuery, isFinal: (EventQuery, EventQuery.Answer) -> Bool)
    async throws(ReplicationError) -> EventQuery.Answer?
  {
    var pause = Self.pollInterval.lowerBound
    while !Task.isCancelled, !sink.isClosed {
      if let status = replica?.status.value, status.hasNoState {
        if let error = status.failure ?? status.removal { throw error }
        return nil
      }
      let changes = replica?.watchEvents()
      let answer = try? await read(query)
      if let answer {
        if !answer.events.isEmpty || isFinal(query, answer) { return answer }
        query.after = answer.through
      }
      if let replica, let changes, answer != nil, replica.status.value.leader != nil {
        await replica.awaitEvents(after: changes, atMost: .seconds(5))
      } else {
        try? await Task.sleep(for: pause)
        pause = min(pause * 2, Self.pollInterval.upperBound)
      }
    }
    return nil
  }

  fileprivate var isClient: Bool { replica == nil }

  /// Whether an event is of the reader's type. Throws if that cannot be told.
  fileprivate func isOwn(_ event: EventQuery.Event, _ matcher: EventMatcher) throws(EventError)
    -> Bool
  {
    let verdict = matcher.verdict(on: event.bytes, origin: event.origin)
    guard case .ambiguous(let rival) = verdict else { return verdict == .own }
    throw EventError(
      code: .undecodable, resumption: position(event.index),
      description: "the event at \(position(event.index)) is ambiguous: it may be a "
        + "\(matcher.origin.type?.stable ?? "") or a \(rival). To get all such events, conform the "
        + "type to NamedEvent with the eventName \"\(matcher.origin.name)\"")
  }

  private func decode<Event>(_ event: EventQuery.Event, _ codec: StateCodec<Event>)
    throws(EventError) -> Event
  {
    do { return try codec.decodeKnownFields(event.bytes) } catch {
      throw EventError(
        code: .undecodable, resumption: position(event.index),
        description: "the event at \(position(event.index)) does not decode as \(Event.self): "
          + "\(error). Make the type read events of earlier releases")
    }
  }

  // MARK: Streams

  package func stream<Event>(after position: EventPosition?) -> EventStream<Event> {
    EventStream(source: .success(self), start: position)
  }

  /// Returns false at the end of the stream.
  fileprivate func refill<Event>(_ iterator: inout EventStream<Event>.AsyncIterator) async throws
    -> Bool
  {
    let (start, mayHaveGap) = (iterator.start, iterator.mayHaveGap)
    var matcher = iterator.matcher
    func fault(_ query: EventQuery, _ answer: EventQuery.Answer) -> EventError? {
      if start?.shard ?? Int(group) != group || query.after > answer.last {
        return EventError(
          code: .invalidPosition, resumption: position(answer.last),
          description: "the position \(start ?? position(query.after)) is not among the events of "
            + "shard \(group), which end at \(position(answer.last))")
      }
      matcher.use(answer.origins.map(\.origin))
      let own = answer.origins.indices.filter { !matcher.excludes(origin: $0) }
      let dropped = own.map { answer.origins[$0].dropped }.max() ?? 0
      if dropped <= query.after || mayHaveGap && query.after == 0 { return nil }
      return EventError(
        code: .gone, resumption: position(dropped),
        description: "events of \(query.type) after \(position(query.after)) are no longer "
          + "retained. Resume after \(position(dropped)) without them, and raise "
          + "eventRetentionBytes or use a handler")
    }
    guard let answer = try await next(&iterator.query, isFinal: { fault($0, $1) != nil }) else {
      return false
    }
    if let error = fault(iterator.query, answer) { throw error }
    iterator.matcher = matcher
    (iterator.batch, iterator.query.after) = (answer.events[...], answer.through)
    return true
  }

  fileprivate func committed<Event>(_ event: EventQuery.Event, _ codec: StateCodec<Event>) throws
    -> CommittedEvent<Event>
  {
    CommittedEvent(value: try decode(event, codec), position: position(event.index))
  }

  // MARK: Handlers

  /// Runs a handler whenever this node leads the group.
  package func handle<Event: Codable & Sendable>(
    name: String, backlogMax: Int,
    _ handler: @escaping @Sendable (Event, String) async throws -> Void
  ) async throws {
    guard (1...255).contains(name.utf8.count), backlogMax > 0, let replica else {
      throw ReplicationError(
        .notDone, "`name` must have 1 to 255 bytes, and `backlogMax` must be positive (not done)")
    }
    let origin = EventOrigin(Event.self)
    let (type, codec) = (origin.name, StateCodec<Event>.codable())
    try reserve(name, for: origin)
    do {
      try await replica.whileLeading { _ in
        let reply = try await persist(.register(name, type: type, backlogMax: UInt64(backlogMax)))
        var query = EventQuery(type: type, after: reply.rawSpan.littleEndianInteger(at: 1) ?? 0)
        var matcher = EventMatcher(Event.self, isClient: false)
        while let answer = try await next(&query, isFinal: { _, _ in false }) {
          matcher.use(answer.origins.map(\.origin))
          for event in answer.events {
            do {
              guard try isOwn(event, matcher) else { continue }
            } catch {
              replica.warn("the event handler \"\(name)\" has stopped: \(error)")
              try await persist(.acknowledge(name, through: event.index - 1))
              throw error
            }
            var delay = Self.retryDelay.lowerBound
            while true {
              try Task.checkCancellation()
              do {
                try await handler(decode(event, codec), "\(name):\(position(event.index))")
                break
              } catch {
                try Task.checkCancellation()
                replica.warn(
                  "the event handler \"\(name)\" failed at \(position(event.index)), and runs again "
                    + "in \(delay): \(error)")
              }
              // A failover should not repeat the events before this one.
              if delay == Self.retryDelay.lowerBound {
                try await persist(.acknowledge(name, through: event.index - 1))
              }
              try await Task.sleep(for: delay)
              delay = min(delay * 2, Self.retryDelay.upperBound)
            }
          }
          query.after = answer.through
          try await persist(.acknowledge(name, through: answer.through))
        }
      }
    } catch {
      let status = replica.status.value
      if !Task.isCancelled, !status.isFinished || status.failure != nil { throw error }
    }
  }

  /// The machine knows only the stored name of a handler's type. Two types of one name would
  /// acknowledge each other's events.
  private func reserve(_ name: String, for origin: EventOrigin) throws(ReplicationError) {
    let first = replica?.handlerTypes.withLock { types in
      if types[name]?.name != origin.name { types[name] = origin }
      return types[name]!
    }
    guard let first, first != origin, !first.isNamedEvent, !origin.isNamedEvent else { return }
    throw ReplicationError(
      .notDone,
      "the handler \"\(name)\" is registered for \(first.label), not for \(origin.label) (not "
        + "done). Choose another name, or call removeHandler")
  }

  /// Repeats a command, which is idempotent, until the machine has answered it.
  @discardableResult
  private func persist(_ command: HandlerCommand) async throws -> [UInt8] {
    while true {
      let reply: [UInt8]
      do { reply = try await submit(command) } catch {
        try Task.checkCancellation()
        replica?.warn("an event handler cannot record its progress: \(error)")
        try await Task.sleep(for: .seconds(1))
        continue
      }
      if let refusal = ReplyStatus.refusal(in: reply.rawSpan) { throw refusal }
      return reply
    }
  }

  private func submit(_ command: HandlerCommand) async throws(ReplicationError) -> [UInt8] {
    try await sink.call(
      .command, ExtendedCommand.handler(command).encoded(), group: group)
  }

  package func removeHandler(_ name: String) async throws(ReplicationError) {
    let reply = try await submit(.remove(name))
    if let refusal = ReplyStatus.refusal(in: reply.rawSpan) { throw refusal }
    replica?.handlerTypes.withLock { $0[name] = nil }
  }
}

/// The events of one type and one shard, in order, with none missing.
///
/// It waits through elections, and ends when its node or client stops or the task is cancelled. It
/// throws an ``EventError`` instead of skipping events, and the error of a node that fails.
public struct EventStream<Event: Codable & Sendable>: AsyncSequence, Sendable {
  /// Fetches events in batches.
  public struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate let source: Result<GroupEvents, ReplicationError>
    fileprivate let start: EventPosition?
    fileprivate var query: EventQuery
    fileprivate var matcher: EventMatcher
    fileprivate var batch: ArraySlice<EventQuery.Event> = []
    fileprivate var mayHaveGap: Bool { start == nil }
    fileprivate let codec = StateCodec<Event>.codable()

    /// The next event.
    public mutating func next() async throws -> CommittedEvent<Event>? {
      let source = try source.get()
      repeat {
        while let event = batch.popFirst() {
          if try source.isOwn(event, matcher) { return try source.committed(event, codec) }
        }
      } while try await source.refill(&self)
      return nil
    }
  }

  private let source: Result<GroupEvents, ReplicationError>
  private let start: EventPosition?

  package init(source: Result<GroupEvents, ReplicationError>, start: EventPosition?) {
    self.source = source
    self.start = start
  }

  /// Begins at the stream's position.
  public func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(
      source: source, start: start,
      query: EventQuery(type: eventName(of: Event.self), after: start?.index ?? 0),
      matcher: EventMatcher(Event.self, isClient: (try? source.get().isClient) == true))
  }
}

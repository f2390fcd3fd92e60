internal import CycladesStateMachine

/// A queued waiter that should make an attempt now.
package struct WaitTurn: Hashable {
  package let origin: WaitOrigin
  package let waiter: UInt64
  /// Its attempts so far. The next one ends the turn.
  package let attemptCount: UInt64
  /// See ``WaitRequest/grantedKey``.
  package var grantedKey: UInt32?
}

// MARK: - Queued waiters

extension StoreShard {
  /// Up to this many waiters of a queue are served one after the other, so that they also get the
  /// elements in order. More are served together, because each turn takes a round of consensus.
  private static let serialTurnsMax = 32

  /// Has `signal` get the shard's number whenever ``takeTurns()`` may have news, beginning with all
  /// current turns; `nil` ends that. Local to this replica.
  package func signalTurns(_ signal: KeyEvents.Signal?, of number: UInt32) {
    let watch = shard.waiters.watch
    watch.listener = signal.map { ($0, number) }
    guard signal != nil else { return }
    shard.waiters.revokeGrants()
    _ = watch.take()
    watch.noteAll()
  }

  /// The turns at the keys that have changed since the last call, in the order of service.
  package func takeTurns() -> [WaitTurn] {
    var waiters: [Waiter] = []
    var offers: [Waiter.Resource: [(key: [UInt8], count: Int, turnsMax: Int)]] = [:]
    for key in shard.waiters.watch.take() {
      for (resource, queue) in shard.waiters.queues(of: key) {
        guard let count = shard.supply(of: resource, at: key) else {
          // All of them get an error.
          waiters += queue
          continue
        }
        let permitted = WaitQueues.permitted(in: queue, count: count)
        let turnsMax = permitted.count > Self.serialTurnsMax ? Int.max : 1
        if !clusterVersion.has(.grantedTurns) {
          waiters += permitted.prefix(turnsMax)
        } else if count > 0 {
          offers[resource, default: []].append((key, count, turnsMax))
        }
      }
    }
    for (resource, offers) in offers { waiters += shard.waiters.grant(resource, offers) }
    return waiters.sorted { $0.precedes($1) }.map {
      WaitTurn(
        origin: $0.origin, waiter: $0.id, attemptCount: $0.attemptCount,
        grantedKey: $0.grantedKey.map(UInt32.init))
    }
  }

  /// Whether an expiry may end a wait, as that of a stream does.
  package var hasQueuedStreamReaders: Bool { shard.waiters.readerCount > 0 }

  /// Whether the waiter of a turn has neither made an attempt nor left.
  package func isPending(_ turn: WaitTurn) -> Bool {
    shard.waiters.waiter(turn.waiter, of: turn.origin)?.attemptCount == turn.attemptCount
  }

  /// Executes a ``WaitRequest``.
  func performWait(_ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply)
  {
    guard PackedCommand.decode(bytes, into: arguments) != nil, arguments.count > 0 else {
      return reply.appendError("ERR malformed command")
    }
    let parts = Arguments(bytes, arguments)
    guard let request = WaitRequest(parts[0]), parts.count == (request.action == .attempt ? 2 : 1)
    else { return reply.appendError("ERR malformed command") }
    guard mayWrite || request.action == .check else {
      return reply.appendError("ERR a write was sent as a read")
    }
    defer { shard.updateEventRecording() }
    let queued = shard.waiters.waiter(request.waiter, of: request.origin)
    switch request.action {
    case .attempt:
      attempt(parts[1], request, queued, context, &reply)
    case .leave:
      shard.waiters.removePredecessors(of: request.origin)
      if let queued { shard.waiters.remove(queued) }
      reply.appendOK()
    case .drop:
      if queued?.attemptCount == request.number { shard.waiters.removeAll(of: request.origin) }
      reply.appendOK()
    case .check:
      reply.appendInteger(Int64(clamping: shard.waiters.epoch(of: request.origin)))
    }
  }

  private func attempt(
    _ packed: RawSpan, _ request: WaitRequest, _ queued: Waiter?, _ context: ApplyContext,
    _ reply: inout Reply
  ) {
    // The cluster map reaches a version a moment before its shards do.
    guard clusterVersion.has(.waitQueues), let header = PackedCommand.decode(packed, into: wrapped),
      let command = Command.coded(header.code),
      let waiter = queued ?? Waiter(request, command, Arguments(packed, wrapped))
    else { return perform(packed, context, mayWrite: true, &reply) }
    shard.waiters.removePredecessors(of: request.origin)
    shard.waiters.withheld = shard.keysWithheld(
      from: waiter, isQueued: queued != nil, granted: request.grantedKey)
    let start = reply.byteCount
    perform(packed, context, mayWrite: true, &reply)
    let wasWithheld = !exchange(&shard.waiters.withheld, with: []).isEmpty
    if shard.deferral == .conflict { return }
    for key in waiter.keys where shard.supply(of: waiter.resource, at: key) == 0 {
      shard.waiters.noteEmpty(key)
    }
    guard reply.isNull(at: start) else {
      if let queued { shard.waiters.remove(queued) }
      return
    }
    guard queued != nil || shard.waiters.add(waiter, at: context.time) else { return }
    waiter.attemptCount &+= 1
    // Other keys have passed it over for its grant, or have elements that earlier waiters leave.
    if clusterVersion.has(.grantedTurns), waiter.grantedKey.take() != nil || wasWithheld {
      for key in waiter.keys { shard.waiters.watch.note(key.rawSpan) }
    }
    reply.appendArray(2)
    reply.appendInteger(Int64(clamping: waiter.ticket))
    reply.appendInteger(Int64(clamping: shard.waiters.epoch(of: request.origin)))
  }
}

extension Shard {
  /// The number of elements that waiters can take from a key; `nil` if the stream or the consumer
  /// group that they read is gone.
  fileprivate func supply(of resource: Waiter.Resource, at key: [UInt8]) -> Int? {
    guard let entry = table.find(key.rawSpan) else {
      return resource == .list || resource == .sortedSet ? 0 : nil
    }
    let kind = ValueKind(stored: entry.kind)
    switch resource {
    case .list: return kind == .list ? Collection(entry).count : 0
    case .sortedSet: return kind == .sortedSet ? Collection(entry).count : 0
    case .stream(let name):
      guard kind == .stream, let group = Collection(entry).group(name) else { return nil }
      guard let start = group.last.next else { return 0 }
      return Collection(entry).entries(from: start).count
    }
  }

  /// The keys of a waiter that have elements, but not for this attempt.
  fileprivate func keysWithheld(from waiter: Waiter, isQueued: Bool, granted: UInt32?) -> Set<
    HashedKey
  > {
    if waiters.isEmpty { return [] }
    let granted = isQueued ? granted.flatMap { waiter.keys.dropFirst(Int($0)).first } : nil
    var (permitted, withheld) = ([[UInt8]](), [[UInt8]]())
    for key in waiter.keys {
      guard let count = supply(of: waiter.resource, at: key), count > 0 else { continue }
      if key == granted || waiters.permits(waiter, at: key, count: count) {
        permitted.append(key)
      } else {
        withheld.append(key)
      }
    }
    // Redis would have served it right after the first write. XREADGROUP reads all its streams.
    if isQueued, !waiter.readsStreams {
      let first = permitted.first { $0 == granted } ?? waiters.firstFilled(of: permitted)
      withheld += permitted.filter { $0 != first }
    }
    return Set(withheld.map(HashedKey.init))
  }
}

extension Reply {
  /// Whether the value that begins at `start` is a null of either protocol version.
  fileprivate func isNull(at start: Int) -> Bool {
    let value = bytes[start...]
    return ["_", "*-", "$-"].contains { value.starts(with: $0.utf8) }
  }
}

// MARK: - Clients that watch their own node's replica

extension StoreShard {
  /// Registers that a client of this node is blocked on a key. Local to this replica, and not part
  /// of the replicated state.
  package func await(_ key: [UInt8]) {
    shard.observers.awaited.insert(key)
    shard.updateEventRecording()
  }

  /// Undoes ``await(_:)``.
  package func forget(_ key: [UInt8]) {
    shard.observers.awaited.remove(key)
    shard.updateEventRecording()
  }

  /// The awaited keys that have changed since the last call, in order.
  package func takeReady() -> [[UInt8]] { shard.observers.awaited.take() }

  /// The elements of a key, on this replica, for the blocking commands of a group; `nil` if the stream
  /// or the consumer group is gone.
  package func supply(for group: Command.Group, consumers: [UInt8], at key: [UInt8]) -> Int? {
    shard.supply(
      of: group == .list ? .list : group == .sortedSet ? .sortedSet : .stream(group: consumers),
      at: key)
  }

  /// Whether, on this replica, a key has the wrong type for the blocking commands of a group.
  package func holdsOther(than group: Command.Group, under key: [UInt8]) -> Bool {
    guard let kind = shard.table.kind(of: key.rawSpan) else { return false }
    return group == .sortedSet ? kind != .sortedSet : group == .list && kind != .list
  }
}

import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Blocking commands: BLPOP and its kin, and XREAD and XREADGROUP with BLOCK.
///
/// It attempts a client's command, and again whenever it is woken, until it succeeds or times out.
/// A command waits either for its turn in its shard's queues (``QueuedPops``), or for any change of
/// its keys in this node's replica (``BlockedPops``, ``SpreadPops``). ``BlockedPop`` explains how no
/// element is lost.
final class Blocking: IterationFeature, BlockingHandler {
  /// Called after an element that was popped for a departed client has been restored.
  var onRestored: (() -> Void)?

  private let clients: Clients
  private let cluster: ClusterView
  private let reactor: Reactor
  private let router: Router
  private let siblings: Siblings<Blocking>?
  private var queues = BlockedPops()
  private let queued: QueuedPops
  private let spread: SpreadPops
  private let turns: WaitTurns
  /// How many patterns of `--keep-together` the waiters have followed.
  private var patternCount = 0
  /// The command on which each blocked client waits.
  private var current = ConnectionTable<BlockedPop>()

  /// How often a command is attempted when this node has no replica of its shard to watch.
  private static let pollInterval = Duration.milliseconds(50)
  /// How often to check that a command's shard can still be watched.
  private static let checkInterval = Duration.seconds(1)
  /// The delay after an attempt that was refused for lack of a leader or of capacity.
  private static let retryDelay = Duration.milliseconds(100)

  init(_ clients: Clients, router: Router, siblings: Siblings<Blocking>?) {
    self.clients = clients
    self.router = router
    self.siblings = siblings
    cluster = clients.cluster
    reactor = cluster.reactor
    queued = QueuedPops(cluster)
    turns = WaitTurns(cluster)
    spread = SpreadPops(cluster)
    spread.attempt = { [weak self] in self?.attempt($0, on: $1) }
    spread.watch = { [weak self] key, group, isWatched in
      guard isWatched else {
        return self?.queues.forget(group, key, by: BlockedPops.spreadWatcher) ?? ()
      }
      self?.queues.watch(group, key, for: BlockedPops.spreadWatcher)
      self?.watch([key], of: group)
    }
    queued.wake = { [weak self] in self?.wake($0) }
    turns.deliverLocally = { [weak self] in self?.deliver($0) }
  }

  /// The number of commands that wait.
  var count: Int { queues.count + queued.count + spread.count }

  /// Whether an element was, or may have been, popped for a client that is gone.
  var hasElementsToRestore: Bool { queues.hasElementsToRestore }

  /// Starts a blocking command. Returns false if it must wait to be started.
  func start(_ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection)
    -> Bool
  {
    // It may block for ever, so no earlier reply may be left behind it.
    guard client.pendingCount == 0 else {
      client.pauseReading(.pendingReplies)
      return false
    }
    // The client may be gone, and the element would be lost.
    guard !client.hasInputEnded, !reactor.isReset(client.connection) else {
      client.end()
      return true
    }
    guard let destination = router.destination(of: command, arguments, for: client) else {
      return true
    }
    guard router.usesLog(.write, to: destination, for: client) != nil else { return false }
    let version = client.session.version
    let packed = PackedCommand.pack(command, arguments, version)
    let pending = client.pendingCommand(for: destination, isWrite: true, byteCount: packed.count)
    var keys: [[UInt8]] = []
    for position in command.keyPositions(of: arguments) {
      keys.append([UInt8](copying: arguments[position]))
    }
    // BLMOVE waits only for its source.
    let targetKey =
      command.name == "blmove" || command.name == "brpoplpush" ? keys.popLast() : nil
    let pop = BlockedPop(
      connection: client.connection, sequence: client.replies.expect(pending), pending: pending,
      command: command, keys: keys, packed: packed, isFromLeft: command.isFromLeft(arguments),
      version: version)
    pop.targetKey = targetKey
    pop.groups = owners(of: pop)
    if command.group == .stream { pop.endsQuery = StreamEnds(arguments, keys) }
    pop.consumerGroup = command.consumerGroup(arguments, keyCount: keys.count)
    let timeout = command.timeout(arguments)
    pop.isQueued =
      command.name != "xread" && destination != .severalShards
    let mustQueue = !pop.isQueued && timeout != nil && isBehindOthers(pop)
    pop.hasWaited = mustQueue
    // The keys are watched before the first attempt, so that no push after its outcome is missed.
    enqueue(pop)
    current.insert(pop, for: client.connection)
    client.wait(for: .blocked(sequence: pop.sequence, self))
    if let timeout, timeout > 0 {
      pop.timer = reactor.schedule(after: .nanoseconds(Int64(timeout * 1e9))) {
        [weak self, weak client] in
        guard let self, let client, current[client.connection] === pop else { return }
        unblock(client, .timeout)
      }
    }
    if !mustQueue { attempt(pop) }
    return true
  }

  /// Whether earlier clients wait for all keys of a pop, so that it need not be attempted yet.
  private func isBehindOthers(_ pop: BlockedPop) -> Bool {
    let (keys, command) = (zip(pop.groups, pop.keys), pop.command)
    return !pop.keys.isEmpty
      && (pop.isSpread
        ? spread.hasWaiters(before: pop)
        : command.group != .stream && keys.allSatisfy { queues.hasWaiters($0, $1, like: command) })
      // A first attempt must still report WRONGTYPE, which a waiting client ignores.
      && !keys.contains {
        cluster.host.shard($0)?.holdsOther(than: command.group, under: $1) ?? false
      }
  }

  /// Ends a client's wait without an element, unless the attempt in flight finds one. False if it
  /// is not blocked.
  @discardableResult
  func unblock(_ client: ClientConnection, _ ending: BlockedPop.Ending) -> Bool {
    guard let pop = current[client.connection] else { return false }
    if pop.isInFlight {
      pop.ending = ending
    } else {
      conclude(pop, ending, for: client)
      client.resumeOrClose()
    }
    return true
  }

  // MARK: - BlockingHandler

  func completeAttempt(of client: ClientConnection, _ outcome: Outcome, _ reply: RawSpan) {
    let pop = current[client.connection]!
    pop.isInFlight = false
    if pop.isSpread {
      spread.endAttempt(of: pop, foundNothing: outcome == .done && RESPReader.isNull(reply))
    }
    let isInQueues =
      pop.isQueued && outcome == .done && !reply.isRetry && queued.record(reply, of: pop)
    if Self.isRetryable(outcome) || reply.isRetry {
      if let ending = pop.ending { return conclude(pop, ending, for: client) }
      reactor.schedule(after: Self.retryDelay) { [weak self] in
        if let self, current[pop.connection] === pop { attempt(pop) }
      }
      return
    }
    if outcome == .done, let endsQuery = pop.endsQuery, !RESPReader.isError(reply) {
      pop.begin(with: endsQuery.resolved(reply, pop.command, pop.version))
      if let ending = pop.ending { return conclude(pop, ending, for: client) }
      return attempt(pop)
    }
    if outcome == .done, RESPReader.isNull(reply) {
      pop.hasWaited = true
      if let ending = pop.ending { return conclude(pop, ending, for: client) }
      if pop.isQueued, !isInQueues {
        // Moving inspects shards, which is not allowed during a completion.
        reactor.schedule(after: .zero) { [weak self] in self?.move(pop, wasRefused: true) }
      } else if pop.isStale {
        attempt(pop)
      }
      return
    }
    detach(client)
    if outcome == .unknown {
      // It keeps its place until it is known whether it popped an element, which is then restored.
      pop.isInFlight = true
      orphan(pop)
    } else if reactor.isOpen(client.connection) {
      dequeue(pop)
    } else {
      if pop.isQueued { queued.orphan(pop) }
      return restore(pop, outcome, reply)
    }
    if outcome == .done {
      client.complete(pop.sequence, reply)
    } else {
      client.complete(pop.sequence, failure: outcome)
    }
    // There may be more elements than it took.
    wakeSuccessors(of: pop)
  }

  func endAfterAttempt(of client: ClientConnection) -> Bool {
    guard let pop = current[client.connection], pop.isInFlight else { return false }
    pop.ending = pop.ending ?? .timeout
    return true
  }

  private static func isRetryable(_ outcome: Outcome) -> Bool {
    outcome == .notDone(.noLeader) || outcome == .notDone(.overloaded)
  }

  private func conclude(
    _ pop: BlockedPop, _ ending: BlockedPop.Ending, for client: ClientConnection
  ) {
    dequeue(pop)
    detach(client)
    let reply = clients.compose { reply in
      switch ending {
      case .timeout: reply.appendNullArray(pop.version)
      case .error: reply.appendError("UNBLOCKED client unblocked via CLIENT UNBLOCK")
      }
    }
    client.complete(pop.sequence, reply.rawSpan)
    // Elements may have arrived while it was ahead of others.
    if pop.isStale { wakeSuccessors(of: pop) }
  }

  private func detach(_ client: ClientConnection) {
    current.remove(client.connection)
    client.unblock()
  }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.turn, .grantedTurn] }

  func start() {
    for group in cluster.host.held { turns.leadershipChanged(UInt32(group)) }
  }

  func leadershipChanged(_ group: UInt32) { turns.leadershipChanged(group) }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    if let notice = TurnNotice(notice) { queued.receive(notice) }
  }

  private func deliver(_ notice: TurnNotice) {
    let index = Int(notice.reactor)
    if index == cluster.share.index { return queued.receive(notice) }
    if index < cluster.share.count { siblings?.tell(index) { $0.queued.receive(notice) } }
  }

  func release() {
    queued.release()
    spread.release()
    queues = BlockedPops()
    current = ConnectionTable()
    onRestored = nil
  }

  /// Wakes the longest waiter of each key that was written.
  func iterationEnding() {
    turns.announce()
    turns.expireStreams()
    if patternCount != cluster.frozen.table.keptPatterns.count {
      patternCount = cluster.table.keptPatterns.count
      spread.placementChanged()
      queued.groups.flatMap(queued.pops).filter(hasMoved).forEach(wake)
    }
    for (group, key) in queues.takeUnwatched() { unwatch(key, of: group) }
    guard !queues.isEmpty else { return }
    for group in queues.groups.keys.sorted() {
      guard let shard = cluster.host.shard(group) else {
        queues.replicas[group] = nil
        continue
      }
      if queues.replicas[group] != ObjectIdentifier(shard) {
        // A snapshot has replaced the replica, so any key may have been written.
        watch([], of: group)
        for key in queues.keys(of: group) { wake(group, key) }
      }
      for key in shard.takeReady() { wake(group, key) }
    }
    spread.serve()
  }

  /// Attempts the commands that wait in a split shard, which moves them to the new owner of their
  /// keys.
  func slotsChanged(_ completedSplits: [SlotTable.Split]) {
    spread.placementChanged()
    for split in completedSplits {
      let source = UInt32(split.source)
      (queued.pops(in: source) + queues.pops(in: source)).forEach(wake)
    }
  }

  func connectionClosed(_ client: ClientConnection) {
    guard let pop = current[client.connection] else { return }
    detach(client)
    if pop.isInFlight {
      orphan(pop)
    } else {
      dequeue(pop)
      wakeSuccessors(of: pop)
    }
  }

  /// Makes sure that another iteration follows soon, because a watched key may have been written.
  func scheduleWakeUp() {
    guard !queues.isEmpty || turns.hasNews, !queues.isWakeUpScheduled else { return }
    queues.isWakeUpScheduled = true
    reactor.schedule(after: .zero) { [weak self] in self?.queues.isWakeUpScheduled = false }
  }

  // MARK: - Waiting

  private func enqueue(_ pop: BlockedPop) {
    if pop.isQueued { return queued.add(pop) }
    if pop.isSpread { return spread.add(pop) }
    queues.add(pop)
    for (group, key) in zip(pop.groups, pop.keys) { watch([key], of: group) }
    schedulePoll(pop)
  }

  private func dequeue(_ pop: BlockedPop) {
    if let timer = pop.timer { reactor.cancel(timer) }
    pop.timer = nil
    remove(pop)
  }

  private func remove(_ pop: BlockedPop) {
    if pop.isQueued {
      queued.remove(pop)
    } else if pop.isSpread {
      spread.remove(pop)
    } else {
      queues.remove(pop)
    }
  }

  private func orphan(_ pop: BlockedPop) {
    queues.orphan(pop)
    if pop.isQueued { queued.orphan(pop) }
  }

  private func schedulePoll(_ pop: BlockedPop) {
    let interval =
      pop.groups.allSatisfy(cluster.host.isHeld) ? Self.checkInterval : Self.pollInterval
    let (connection, sequence) = (pop.connection, pop.sequence)
    reactor.schedule(after: interval) { [weak self] in
      guard let self, let pop = current[connection], pop.sequence == sequence, !pop.isSpread else {
        return
      }
      if pop.groups != owners(of: pop) || !pop.groups.allSatisfy(cluster.host.isHeld) {
        attempt(pop)
      }
      schedulePoll(pop)
    }
  }

  /// Has a shard's replica report writes to keys, on whichever reactor it is.
  private func watch(_ keys: [[UInt8]], of group: UInt32) {
    if let siblings, !siblings.share.has(group) {
      let index = siblings.share.index
      return siblings.tell(siblings.share.owner(of: group)) { owner in
        for key in keys { owner.queues.watch(group, key, for: index) }
        owner.watch(keys, of: group)
      }
    }
    guard let shard = cluster.host.shard(group) else { return }
    let replica = ObjectIdentifier(shard)
    let isNew = queues.replicas.updateValue(replica, forKey: group) != replica
    for key in isNew ? queues.keys(of: group) : keys { shard.await(key) }
  }

  private func unwatch(_ key: [UInt8], of group: UInt32) {
    guard let siblings, !siblings.share.has(group) else {
      return cluster.host.shard(group)?.forget(key) ?? ()
    }
    let index = siblings.share.index
    siblings.tell(siblings.share.owner(of: group)) { $0.queues.forget(group, key, by: index) }
  }

  /// Wakes the longest waiter of each type on a key, on every reactor that has waiters.
  private func wake(_ group: UInt32, _ key: [UInt8]) {
    for reactor in queues.watchers(group, key) {
      if reactor == BlockedPops.spreadWatcher {
        spread.keyChanged(key)
      } else {
        siblings?.tell(reactor) { $0.wake(group, key) }
      }
    }
    queues.next(group, key).forEach(wake)
  }

  private func wake(_ pop: BlockedPop) {
    if pop.isInFlight { pop.isStale = true } else { attempt(pop) }
  }

  /// Wakes the waiters after a pop that has left its queues. Stream readers are all woken by every
  /// write, and queued pops by their shard's leader.
  private func wakeSuccessors(of pop: BlockedPop) {
    if pop.isQueued || pop.isSpread || pop.command.group == .stream { return }
    for (group, key) in zip(pop.groups, pop.keys) { wake(group, key) }
  }

  private func attempt(_ pop: BlockedPop) {
    guard !pop.isInFlight, let client = clients[pop.connection] else { return }
    if hasMoved(pop) {
      // Moving inspects shards, which is not allowed during a completion.
      reactor.schedule(after: .zero) { [weak self] in self?.move(pop) }
      return
    }
    pop.isInFlight = true
    pop.isStale = false
    // The last attempt may have been deferred.
    client.replies.redirect(pop.sequence, pop.pending)
    let command = pop.isQueued ? queued.attempt(pop) : pop.endsQuery?.packed ?? pop.packed
    router.submit(command, pop.pending, RequestID(sequence: pop.sequence), for: client)
  }

  /// Attempts a pop across shards in the shard of one key, which needs no transaction.
  private func attempt(_ pop: BlockedPop, on key: [UInt8]) {
    guard let client = clients[pop.connection] else { return }
    var pending = pop.pending
    let narrowed = cluster.coordinator.narrowing(pop.packed, to: key)
    if narrowed != nil {
      pending.destination = .shard(UInt32(cluster.table.shard(of: key.rawSpan)))
    }
    pop.isInFlight = true
    client.replies.redirect(pop.sequence, pending)
    router.submit(narrowed ?? pop.packed, pending, RequestID(sequence: pop.sequence), for: client)
  }

  /// The shard that owns a pop's keys now.
  private func owner(of pop: BlockedPop) -> Destination {
    // A command without keys is malformed, which its shard will report.
    guard let key = pop.keys.first else { return pop.pending.destination }
    let shard = cluster.table.shard(of: key.rawSpan)
    let isApart = { (other: [UInt8]) in self.cluster.table.shard(of: other.rawSpan) != shard }
    let isSpread =
      pop.keys.dropFirst().contains(where: isApart) || pop.targetKey.map(isApart) == true
    return isSpread ? .severalShards : .shard(UInt32(shard))
  }

  private func owners(of pop: BlockedPop) -> [UInt32] {
    pop.keys.map { UInt32(cluster.table.shard(of: $0.rawSpan)) }
  }

  private func hasMoved(_ pop: BlockedPop) -> Bool {
    pop.pending.destination != owner(of: pop) || pop.groups != owners(of: pop)
  }

  /// Has a pop follow its keys to another shard. One that `wasRefused` by the queues of the right
  /// shard watches this node's replica instead.
  private func move(_ pop: BlockedPop, wasRefused: Bool = false) {
    let hasMoved = hasMoved(pop)
    guard !pop.isInFlight, clients[pop.connection] != nil, current[pop.connection] === pop,
      hasMoved || wasRefused
    else { return }
    remove(pop)
    if !hasMoved || owner(of: pop) == .severalShards { pop.isQueued = false }
    pop.groups = owners(of: pop)
    pop.move(to: owner(of: pop))
    enqueue(pop)
    attempt(pop)
  }

  // MARK: - Restoring elements

  /// Completes a command whose client is gone or was told UNKNOWNOUTCOME. If it was a pop, restores
  /// its elements.
  func completeOrphan(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    // An unknown outcome is reported again once the shard is reachable.
    guard outcome != .unknown, let pop = queues.takeOrphan(context) else { return }
    if pop.isQueued, outcome == .done { queued.record(reply, of: pop) }
    restore(pop, outcome, reply)
    onRestored?()
  }

  private func restore(_ pop: BlockedPop, _ outcome: Outcome, _ reply: RawSpan) {
    let requests = outcome == .done ? pop.undo(reply) : []
    if !requests.isEmpty { clients.statistics.counters.restoredPops += 1 }
    pop.isInFlight = true
    queues.restoringCount += 1
    submit(requests[...], restoring: pop)
  }

  /// Submits the requests one at a time to keep their order. The elements exist nowhere else, so it
  /// retries.
  private func submit(_ requests: ArraySlice<[UInt8]>, restoring pop: BlockedPop) {
    guard let request = requests.first else {
      queues.restoringCount -= 1
      dequeue(pop)
      wakeSuccessors(of: pop)
      onRestored?()
      return
    }
    cluster.write(request, to: pop.pending.destination) { [weak self] outcome, reply in
      guard let self else { return }
      guard Self.isRetryable(outcome) || reply.starts(with: "-TRYAGAIN".utf8) else {
        return submit(requests.dropFirst(), restoring: pop)
      }
      reactor.schedule(after: Self.retryDelay) { [weak self] in
        self?.submit(requests, restoring: pop)
      }
    }
  }
}

import CycladesReplication
import CycladesStore
import CycladesTransport

extension StoreNode {
  /// How often pops are tried whose shard this node has no copy of, and so cannot watch.
  private static let pollInterval = Duration.milliseconds(50)
  /// How often it is looked whether the shard of a pop can still be watched.
  private static let checkInterval = Duration.seconds(1)

  /// Puts a pop into the queues of its keys.
  func enqueue(_ pop: BlockedPop) {
    blocked.add(pop)
    watchShard(of: pop.duty.group, pop.keys)
    poll(pop)
  }

  /// Whether some reactor of this node has a copy of a shard, and tells when a key is written to.
  private func isWatchable(_ group: UInt32) -> Bool {
    siblings?.isHeld(group) ?? (host.shard(group) != nil)
  }

  /// Clients of another reactor wait for keys of a shard that this one has.
  private func watch(_ keys: [[UInt8]], of group: UInt32, for reactor: Int) {
    for key in keys { blocked.watch(group, key, for: reactor) }
    watchShard(of: group, keys)
  }

  /// Takes a pop out of the queues.
  func dequeue(_ pop: BlockedPop) {
    if let timer = pop.timer { reactor.cancel(timer) }
    pop.timer = nil
    blocked.remove(pop)
  }

  private func poll(_ pop: BlockedPop) {
    let interval = isWatchable(pop.duty.group) ? Self.checkInterval : Self.pollInterval
    let (connection, sequence) = (pop.connection, pop.sequence)
    _ = reactor.schedule(after: interval) { [weak self] in
      guard let self, case .pop(let pop) = clients[connection]?.awaited, pop.sequence == sequence
      else { return }
      if !isWatchable(pop.duty.group) { attempt(pop) }
      poll(pop)
    }
  }

  private func watchShard(of group: UInt32, _ keys: [[UInt8]]) {
    if let siblings, !siblings.share.has(group) {
      let index = siblings.share.index
      return siblings.tell(siblings.share.owner(of: group)) {
        $0.watch(keys, of: group, for: index)
      }
    }
    guard let shard = host.shard(group) else { return }
    let copy = ObjectIdentifier(shard)
    let isNew = blocked.copies.updateValue(copy, forKey: group) != copy
    for key in isNew ? blocked.keys(of: group) : keys { shard.await(key) }
  }

  /// Has `retryPops` called within a moment, should nothing else happen.
  func retryPopsSoon() {
    guard !blocked.isEmpty, !blocked.isRetryDue else { return }
    blocked.isRetryDue = true
    _ = reactor.schedule(after: .zero) { [weak self] in self?.blocked.isRetryDue = false }
  }

  /// Tries the pops whose keys were written to, for each key the one that waits longest; at the end of
  /// a turn.
  func retryPops() {
    for (group, key) in blocked.takeForgotten() { forget(key, of: group) }
    guard !blocked.isEmpty else { return }
    for group in blocked.groups.keys.sorted() {
      guard let shard = host.shard(group) else {
        blocked.copies[group] = nil
        continue
      }
      if blocked.copies[group] != ObjectIdentifier(shard) {
        // A snapshot took the copy's place; what was written meanwhile is not known.
        watchShard(of: group, [])
        for key in blocked.keys(of: group) { tryNext(group, key) }
      }
      for key in shard.takeReady() { tryNext(group, key) }
    }
  }

  private func forget(_ key: [UInt8], of group: UInt32) {
    guard let siblings, !siblings.share.has(group) else {
      return host.shard(group)?.forget(key) ?? ()
    }
    let index = siblings.share.index
    siblings.tell(siblings.share.owner(of: group)) {
      $0.blocked.forget(group, key, by: index)
    }
  }

  /// Tries the pop that waits longest for a key, of those for lists and of those for sorted sets, unless
  /// it is being tried; and has the other reactors do so.
  func tryNext(_ group: UInt32, _ key: [UInt8]) {
    for reactor in blocked.watchers(group, key) {
      siblings?.tell(reactor) { $0.tryNext(group, key) }
    }
    for next in blocked.next(group, key) {
      if next.isTrying { next.isStale = true } else { attempt(next) }
    }
  }

  /// Has those try that waited behind a pop which has left its queues. Of a stream everybody who waits is told.
  func tryThose(behind pop: BlockedPop) {
    if pop.command.group == .stream { return }
    for key in pop.keys { tryNext(pop.duty.group, key) }
  }

  /// Tries the pops that wait in a group which keys have left: where those are now.
  func retryPops(of group: UInt32) {
    for pop in blocked.pops(in: group) {
      if pop.isTrying { pop.isStale = true } else { attempt(pop) }
    }
  }

  /// Submits a pop.
  func attempt(_ pop: BlockedPop) {
    guard !pop.isTrying, let client = clients[pop.connection] else { return }
    if pop.duty.group != group(of: pop) {
      // Shards are looked at for that, one of which may be being changed just now.
      _ = reactor.schedule(after: .zero) { [weak self] in self?.move(pop) }
      return
    }
    pop.isTrying = true
    pop.isStale = false
    client.began(pop.duty)
    let packed = pop.question?.packed ?? pop.packed
    host.write(pop.duty.group, pop.context, packed.rawSpan)
  }

  private func group(of pop: BlockedPop) -> UInt32 {
    // One without keys is in error, which its shard will say.
    guard let key = pop.keys.first else { return pop.duty.group }
    return UInt32(table.shard(of: key.rawSpan))
  }

  /// Has a pop wait where its keys are now.
  private func move(_ pop: BlockedPop) {
    guard !pop.isTrying, let client = clients[pop.connection],
      case .pop(let current) = client.awaited, current === pop, pop.duty.group != group(of: pop)
    else { return }
    blocked.remove(pop)
    pop.move(to: group(of: pop))
    client.replies.redirect(pop.sequence, pop.duty)
    enqueue(pop)
    attempt(pop)
  }

  /// Takes in the outcome of a pop that nobody waits for any more: what was popped goes back.
  func putBack(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    // One that is unknown will be known when the shard can be asked again.
    guard outcome != .unknown, let pop = blocked.takeOrphan(context) else { return }
    putBack(pop, outcome, reply)
    finishDrainIfPossible()
  }

  /// As above, for a client that is about to be gone.
  func putBack(_ pop: BlockedPop, _ outcome: Outcome, _ reply: RawSpan) {
    let requests = outcome == .done ? pop.undo(reply) : []
    if !requests.isEmpty { statistics.popsPutBack += 1 }
    pop.isTrying = true
    blocked.returningCount += 1
    submit(requests[...], of: pop)
  }

  /// Has a shard take elements back, one request after the other, for they have an order. Nobody else has them, so
  /// a refusal is not the end of it.
  private func submit(_ requests: ArraySlice<[UInt8]>, of pop: BlockedPop) {
    guard let request = requests.first else {
      blocked.returningCount -= 1
      dequeue(pop)
      // It stood before others, and may have left something for them.
      tryThose(behind: pop)
      return finishDrainIfPossible()
    }
    let context = ownRequests.expect { [weak self] outcome, _ in
      guard outcome == .notDone(.noLeader) || outcome == .notDone(.overloaded) else {
        self?.submit(requests.dropFirst(), of: pop)
        return
      }
      _ = self?.reactor.schedule(after: .milliseconds(100)) { [weak self] in
        self?.submit(requests, of: pop)
      }
    }
    host.write(pop.duty.group, context, request.rawSpan)
  }
}

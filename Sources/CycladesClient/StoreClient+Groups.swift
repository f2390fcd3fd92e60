import CycladesTransport

/// The way of calls from their tasks to the actor, and the grouping of small commands.
extension StoreClient {
  /// Performs a call from any task, which stays on its own executor.
  nonisolated(nonsending) func submit(_ call: Call) async -> CallResult {
    await result(
      after: await Caller.suspend { caller in
        call.caller = caller
        post { $0.calls.append(call) }
      })
  }

  /// Hands a small command to the actor. Its bytes are copied, so that the actor's thread reads one
  /// buffer per batch, and not objects that are in another processor's cache.
  nonisolated func post(small command: StoreCommand, slot: Int, isWrite: Bool, for caller: Caller) {
    let isLocal = executor.isCurrent
    post { batch in
      let start = batch.bytes.count
      batch.bytes += command.encoded
      batch.commands.append(
        SmallCommand(
          caller: caller, range: start..<batch.bytes.count, wordCount: command.wordCount,
          slot: slot, isWrite: isWrite, isLocal: isLocal))
    }
  }

  /// The result that a task was woken with, or has yet to wait for.
  @inline(__always)
  nonisolated(nonsending) func result(after wakeup: Caller.Wakeup) async -> CallResult {
    switch wakeup {
    case .reply(let reply): .success(reply)
    case .string(let range, let strings): .success(.bytes(Array(strings[range])))
    case .failure(let error): .failure(error)
    case .late(let late): await cancellableResult(of: late)
    }
  }

  private func cancellableResult(of late: LateReply) async -> CallResult {
    await withTaskCancellationHandler {
      await result(of: late)
    } onCancel: {
      Task { await self.cancel(late) }
    }
  }

  private func result(of late: LateReply) async -> CallResult {
    await withCheckedContinuation { late.wait($0) }
  }

  /// All that is posted before the actor next runs shares one wake-up of its thread.
  @inline(__always)
  private nonisolated func post(_ change: (inout Inbox.Batch) -> Void) {
    if inbox.add(change) { Task.detached(executorPreference: executor) { await self.drainInbox() } }
  }

  private func drainInbox() {
    let batch = inbox.take()
    let deadline = ContinuousClock.now + configuration.timeout
    for call in batch.calls { begin(call, by: deadline) }
    // Two lists per shard, of reads and of writes, and two for slots whose shard is unknown.
    let topology = topology
    var lists = [[SmallCommand]](repeating: [], count: 2 * (topology.shards.count + 1))
    for command in batch.commands {
      let index = 2 * (topology.shardIndex(of: command.slot) + 1) + (command.isWrite ? 1 : 0)
      lists[index].append(command)
      guard lists[index].count == CallGroup.membersMax else { continue }
      begin(exchange(&lists[index], with: []), in: batch.bytes, by: deadline)
    }
    for list in lists where !list.isEmpty { begin(list, in: batch.bytes, by: deadline) }
  }

  private func begin(
    _ members: [SmallCommand], in bytes: [UInt8], by deadline: ContinuousClock.Instant
  ) {
    guard members.count > 1, pendingCount + members.count <= configuration.commandsMax else {
      for member in members { begin(member, StoreCommand(member, in: bytes), by: deadline) }
      return
    }
    var route = members[0].route
    for member in members { route.include(member.slot...member.slot) }
    let call = Call(StoreCommand(members[0], in: bytes), route)
    call.group = CallGroup(members, in: bytes)
    begin(call, by: deadline)
  }

  private func begin(
    _ member: SmallCommand, _ command: StoreCommand, by deadline: ContinuousClock.Instant
  ) {
    let call = Call(command, member.route)
    call.caller = member.caller
    member.caller?.late?.call = call
    begin(call, by: deadline)
  }

  private func cancel(_ late: LateReply) {
    guard let call = late.call else { return }
    guard let group = call.group else { return cancel([call]) }
    guard let index = group.members.firstIndex(where: { $0.caller?.late === late }) else { return }
    let mayHaveRun = call.mayHaveRun || call.isInFlight
    let outcome: StoreClientError.Outcome = mayHaveRun && call.effect != .none ? .unknown : .notDone
    late.resolve(.failure(.cancelled(group.command(of: group.members[index]), outcome)))
    statistics.commands += 1
    group.members[index].caller = nil
    // Once an attempt may have run, its replies are matched to the members by position.
    if !mayHaveRun { group.members.remove(at: index) }
    if group.members.allSatisfy({ $0.caller == nil }) { cancel([call]) }
  }

  /// Gives each member its reply. One that the server refused is sent again alone, so that it gets
  /// the redirect, retry or error of its own.
  func complete(_ group: CallGroup, of call: Call, _ result: CallResult) {
    let (members, deadline) = (group.members, call.deadline ?? .now)
    var (replies, failure) = ([CallGroup.Reply](), StoreClientError?.none)
    switch result {
    case .success(let reply):
      replies = call.effect == .none ? group.replies : (reply.array ?? []).map { .whole($0) }
      if replies.count == members.count || (group.isProbing && replies.count == 1) { break }
      replies = []
      failure = StoreClientError(.badReply, .done, "\(call.name): unexpected reply: \(reply)")
    case .failure(let error):
      let isRefused = error.outcome == .notDone && [.server, .crossSlot].contains(error.code)
      if !isRefused, error.code != .badReply || call.effect != .none { failure = error }
    }
    let strings = group.strings
    var remote: [(Caller, CallGroup.Reply)] = []
    remote.reserveCapacity(members.count)
    var completedCount: UInt64 = 0
    for (index, member) in members.enumerated() {
      guard let caller = member.caller else { continue }
      if let failure {
        // The reply that was lost may be that of the probe.
        let outcome = group.isProbing && index > 0 ? .unknown : failure.outcome
        let reason = failure.message.drop { $0 != ":" }
        let message =
          reason.isEmpty ? failure.message : group.command(of: member).shortName + reason
        caller.resume(
          .failure(StoreClientError(failure.code, outcome, message, failure.serverError)))
      } else if index < replies.count, !replies[index].isError {
        if member.isLocal || caller.late != nil || members.count < Self.handOverMin {
          caller.resume(replies[index], strings)
        } else {
          remote.append((caller, replies[index]))
        }
      } else {
        begin(member, group.command(of: member), by: deadline)
        continue
      }
      completedCount += 1
    }
    statistics.commands += completedCount
    if remote.isEmpty { return }
    // Resuming a task on another thread takes longer than all else that the actor does for it.
    // Meanwhile the tasks that are running already could send nothing, and the server would idle.
    Task.detached { [remote] in for (caller, reply) in remote { caller.resume(reply, strings) } }
  }

  /// The size from which a group's tasks are resumed by a task in the global pool.
  private static let handOverMin = 8
}

extension StoreClientError {
  static func cancelled(_ command: StoreCommand, _ outcome: Outcome) -> Self {
    Self(.cancelled, outcome, "\(command.shortName): the task was cancelled")
  }
}

import CycladesTransport

/// The way of calls from their tasks to the actor, and the grouping of small commands.
extension StoreClient {
  /// Performs a call from any task, which stays on its own executor.
  nonisolated(nonsending) func submit(_ call: Call) async -> CallResult {
    await result(
      after: await Caller.suspend { caller in
        call.caller = caller
        post { batch, _ in batch.calls.append(call) }
      })
  }

  /// The result that a task was woken with, or has yet to wait for.
  @inline(__always)
  nonisolated(nonsending) func result(after wakeup: Caller.Wakeup) async -> CallResult {
    if case .late(let late) = wakeup { await cancellableResult(of: late) } else { wakeup.result }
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

  /// All that is posted before the actor next runs shares one wake-up. A task on the client's
  /// reactor takes no lock.
  @inline(__always) nonisolated func post(_ change: (inout Inbox.Batch, _ isLocal: Bool) -> Void) {
    let isLocal = executor.isCurrent
    if inbox.add(isLocal: isLocal, { change(&$0, isLocal) }) {
      drainSoon(isLocal: isLocal)
    } else if isLocal, inbox.isLocalFull {
      assumeIsolated { $0.sendLocalBatch() }
    }
  }

  /// Out of line, because every caller would otherwise look up the metadata of a task's options.
  @inline(never) private nonisolated func drainSoon(isLocal: Bool) {
    Task.detached(executorPreference: executor) { await self.drainInbox(isLocal: isLocal) }
  }

  /// Sends without waiting for the end of the event loop iteration.
  private func sendLocalBatch() {
    drainInbox(isLocal: true)
    for link in links.values { link.writer?.sendNow(link.takeOutgoing) }
  }

  func drainInbox(isLocal: Bool) {
    guard let batch = inbox.take(isLocal: isLocal) else { return }
    let deadline = ContinuousClock.now + configuration.timeout
    for call in batch.calls { begin(call, by: deadline) }
    // Two lists per shard, of reads and of writes, and two for slots whose shard is unknown.
    let topology = topology
    var lists = [[SmallCommand]](repeating: [], count: 2 * (topology.shards.count + 1))
    for command in batch.commands {
      let index = 2 * (topology.shardIndex(of: command.slot) + 1) + (command.isWrite ? 1 : 0)
      // A pipeline keeps its order only within one call.
      if let pipeline = command.caller?.pipeline,
        lists[index].count + pipeline.count > CallGroup.membersMax,
        lists[index].last?.caller?.pipeline !== pipeline
      {
        begin(exchange(&lists[index], with: []), in: batch.bytes, by: deadline)
      }
      if lists[index].count == 1 {
        lists[index].reserveCapacity(min(batch.commands.count, CallGroup.membersMax))
      }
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
      var previous: Call?
      for member in members {
        begin(member, StoreCommand(member, in: bytes), after: &previous, by: deadline)
      }
      return
    }
    begin(Call(members, in: bytes), by: deadline)
  }

  /// Begins a command alone.
  ///
  /// - Parameter previous: The last pending call of a pipeline that began this way. A command of the same
  ///   pipeline waits for it.
  private func begin(
    _ member: SmallCommand, _ command: StoreCommand, after previous: inout Call?,
    by deadline: ContinuousClock.Instant
  ) {
    let call = Call(command, member.route)
    call.caller = member.caller
    member.caller?.late?.call = call
    guard let pipeline = member.caller?.pipeline else { return begin(call, by: deadline) }
    call.isPipelined = true
    if previous?.caller?.pipeline === pipeline { call.wait(for: previous) }
    begin(call, by: deadline)
    if !call.isComplete { previous = call }
  }

  private func cancel(_ late: LateReply) {
    if let call = late.call { cancel(in: call) { $0.late === late } }
  }

  /// Cancels the commands of some callers in a call.
  func cancel(in call: Call, where isCancelled: (Caller) -> Bool) {
    if call.isComplete { return }
    guard let group = call.group else {
      return cancel(call.caller.map(isCancelled) == true ? [call] : [])
    }
    let mayHaveRun = call.mayHaveRun || call.isInFlight
    let outcome: StoreClientError.Outcome = mayHaveRun && call.effect != .none ? .unknown : .notDone
    for (index, member) in group.members.enumerated().reversed() {
      guard let caller = member.caller, isCancelled(caller) else { continue }
      caller.resume(.failure(.cancelled(group.command(of: member), outcome)))
      statistics.commands += 1
      group.members[index].caller = nil
      // Once an attempt may have run, its replies are matched to the members by position.
      if !mayHaveRun { group.members.remove(at: index) }
    }
    if group.members.allSatisfy({ $0.caller == nil }) { cancel([call]) }
  }

  /// Gives each member its reply. One that the server refused is sent again alone, so that it gets
  /// the redirect, retry or error of its own. So are the later reads of its pipeline.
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
    var completedCount: UInt64 = 0
    var resent: Call?
    for (index, member) in members.enumerated() {
      guard let caller = member.caller else { continue }
      if member.isLocal, index + 3 < members.count { members[index + 3].caller?.prefetchTask() }
      if let failure {
        // The reply that was lost may be that of the probe.
        let outcome = group.isProbing && index > 0 ? .unknown : failure.outcome
        let reason = failure.message.drop { $0 != ":" }
        let message =
          reason.isEmpty ? failure.message : group.command(of: member).shortName + reason
        caller.resume(
          .failure(StoreClientError(failure.code, outcome, message, failure.serverError)))
      } else if let pipeline = resent?.caller?.pipeline, pipeline === caller.pipeline {
        begin(member, group.command(of: member), after: &resent, by: deadline)
        continue
      } else if index < replies.count, replies[index].error == nil {
        if member.isLocal || !caller.isTask || members.count < Self.handOverMin {
          caller.resume(replies[index], strings)
        } else {
          if remote.isEmpty { remote.reserveCapacity(members.count) }
          remote.append((caller, replies[index]))
        }
      } else if caller.pipeline != nil, index < replies.count, let error = replies[index].error,
        member.isWrite || ["ERR", "WRONGTYPE"].contains(error.kind)
      {
        // Sent again, it would come after the rest of its pipeline.
        let message = "\(group.command(of: member).shortName): \(error.description)"
        caller.resume(.failure(StoreClientError(.server, .notDone, message, error)))
      } else {
        begin(member, group.command(of: member), after: &resent, by: deadline)
        continue
      }
      completedCount += 1
    }
    statistics.commands += completedCount
    // A call with successors belongs to one pipeline.
    resent?.successors += exchange(&call.successors, with: [])
    if remote.isEmpty { return }
    // Resuming a task on another thread takes longer than all else that the actor does for it.
    // Meanwhile the tasks that are running already could send nothing, and the server would idle.
    Task.detached { [remote] in for (caller, reply) in remote { caller.resume(reply, strings) } }
  }

  /// The size from which a group's tasks are resumed by a task in the global pool.
  private static let handOverMin = 8
}

extension Call {
  /// Makes the call of several commands for one shard, which are all reads or all writes.
  convenience init(_ members: [SmallCommand], in bytes: [UInt8]) {
    var route = members[0].route
    for member in members { route.include(member.slot...member.slot) }
    self.init(StoreCommand(members[0], in: bytes), route)
    group = CallGroup(members, in: bytes)
    isPipelined = members.contains { $0.caller?.isTask == false }
  }
}

extension StoreClientError {
  static func cancelled(_ command: StoreCommand, _ outcome: Outcome) -> Self {
    Self(.cancelled, outcome, "\(command.shortName): the task was cancelled")
  }
}

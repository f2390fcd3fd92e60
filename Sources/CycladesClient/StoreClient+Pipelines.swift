import CycladesTransport

/// Several commands with one suspension.
extension StoreClient {
  /// Pipelines commands and returns their results in the same order. Each succeeds or fails on its
  /// own, and blocking commands are refused.
  ///
  /// The commands of one shard take effect in their order, also across redirects, failovers and
  /// reconnects. Consecutive reads of one key each share a round trip, as do such common writes as
  /// SET, INCR and HSET. Any other command takes its own.
  public nonisolated(nonsending) func sendAll(
    _ commands: [StoreCommand]
  ) async -> [Result<StoreReply, StoreClientError>] {
    let span = startSpan("PIPELINE", batchSize: commands.count)
    let results =
      if let routes = smallRoutes(commands) {
        await sendSmall(commands, routes)
      } else {
        await sendInOrder(commands)
      }
    span.end(results.first { (try? $0.get()) == nil } ?? .success(.null))
    return results
  }

  /// Pipelines typed requests like ``sendAll(_:)``, and returns a tuple of their results.
  ///
  /// ```swift
  /// let (visits, name) = await client.pipeline(.increment("visits"), .getString("name"))
  /// print(try visits.get(), try name.get() ?? "nobody")
  /// ```
  public nonisolated(nonsending) func pipeline<each Value>(
    _ requests: repeat StoreRequest<each Value>
  ) async -> (repeat Result<each Value, StoreClientError>) {
    var commands: [StoreCommand] = []
    for request in repeat each requests { commands.append(request.command) }
    var results = await sendAll(commands)[...]
    return (repeat (each requests).result(from: results.removeFirst()))
  }

  /// Pipelines any number of requests of one type, like ``sendAll(_:)``.
  @inlinable public nonisolated(nonsending) func pipeline<Value>(
    contentsOf requests: [StoreRequest<Value>]
  ) async -> [Result<Value, StoreClientError>] {
    let results = await sendAll(requests.map { $0.command })
    return requests.indices.map { requests[$0].result(from: results[$0]) }
  }

  /// `nil` unless the commands fit one call for each shard, which those of other tasks may share.
  private nonisolated func smallRoutes(_ commands: [StoreCommand]) -> [SmallRoute]? {
    if commands.isEmpty || commands.count > CallGroup.membersMax || Task.isCancelled { return nil }
    let table = table
    var routes: [SmallRoute] = []
    routes.reserveCapacity(commands.count)
    for command in commands {
      guard let route = table.smallRoute(command), route.isWrite == (routes.first ?? route).isWrite
      else { return nil }
      routes.append(route)
    }
    return routes
  }

  private nonisolated(nonsending) func sendSmall(_ commands: [StoreCommand], _ routes: [SmallRoute])
    async -> [CallResult]
  {
    let pipeline = Pipeline(count: commands.count)
    return await withTaskCancellationHandler {
      await Resumption<[Caller.Wakeup]>.wait { task in
        pipeline.task = task
        post { batch, isLocal in
          for index in commands.indices {
            let caller = Caller(at: index, of: pipeline)
            batch.append(commands[index], routes[index], for: caller, isLocal: isLocal)
          }
        }
        // The handler may have run before there was anything to cancel.
        if Task.isCancelled { Task { await self.cancel(pipeline) } }
      }
    } onCancel: {
      Task { await self.cancel(pipeline) }
    }.map { $0.result }
  }

  private func sendInOrder(_ commands: [StoreCommand]) async -> [CallResult] {
    if commands.isEmpty { return [] }
    let pipeline = Pipeline(count: commands.count)
    return await withTaskCancellationHandler {
      await replies(to: commands, of: pipeline)
    } onCancel: {
      Task { await self.cancel(pipeline) }
    }.map { $0.result }
  }

  /// A method, because a closure that does not capture the actor would run on another thread.
  private func replies(to commands: [StoreCommand], of pipeline: Pipeline) async -> [Caller.Wakeup]
  {
    var plan = PipelinePlan(topology)
    for (index, command) in commands.enumerated() {
      let caller = Caller(at: index, of: pipeline)
      if plan.group(command, table, for: caller) { continue }
      do throws(StoreClientError) {
        let route = try route(command)
        if route.isBlocking { throw Self.blocks(command) }
        plan.append(command, route, for: caller)
      } catch {
        caller.resume(.failure(error))
      }
    }
    let (steps, isCancelled) = (plan.steps, Task.isCancelled)
    return await Resumption<[Caller.Wakeup]>.wait { task in
      pipeline.wait(task)
      let deadline = ContinuousClock.now + configuration.timeout
      var latest: [Int: Call] = [:]
      for (call, shards) in steps {
        call.isCancelled = isCancelled
        for shard in shards { call.wait(for: latest[shard]) }
        begin(call, by: deadline)
        for shard in shards where !call.isComplete { latest[shard] = call }
      }
    }
  }

  /// Sends the calls that have waited for one. Each has the whole timeout.
  func continuePipeline(after call: Call, _ result: CallResult) {
    var successors = exchange(&call.successors, with: [])
    // A call that was given up may still take effect, and must not come after a later one.
    if case .failure(let error) = result, [.timedOut, .cancelled, .closed].contains(error.code) {
      while let next = successors.popLast() {
        successors += exchange(&next.successors, with: [])
        fail(next, error.code, "not sent, after the pipeline's earlier \(error.message)")
      }
      return
    }
    for next in successors where !next.isComplete {
      next.awaitedCount -= 1
      guard next.awaitedCount == 0 else { continue }
      next.deadline = .now + configuration.timeout
      dispatch(next)
    }
  }

  private func cancel(_ pipeline: Pipeline) {
    for isLocal in [true, false] { drainInbox(isLocal: isLocal) }
    for call in calls where call.isPipelined { cancel(in: call) { $0.pipeline === pipeline } }
  }
}

/// Collects the replies to the commands of one task. Unchecked: isolated to the client's actor
/// once its commands are posted.
final class Pipeline: @unchecked Sendable {
  let count: Int
  fileprivate var task: Resumption<[Caller.Wakeup]>?
  private var replies: [Caller.Wakeup]
  private var missing: Int

  init(count: Int) {
    replies = Array(repeating: .reply(.null), count: count)
    self.count = count
    missing = count
  }

  /// Resumes a task when all replies are there, which they may be already.
  fileprivate func wait(_ task: Resumption<[Caller.Wakeup]>) {
    if missing == 0 { task.resume(exchange(&replies, with: [])) } else { self.task = task }
  }

  func complete(_ position: Int, _ reply: consuming Caller.Wakeup) {
    replies[position] = reply
    missing -= 1
    if missing == 0 { task.take()?.resume(exchange(&replies, with: [])) }
  }
}

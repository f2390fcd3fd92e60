import CycladesTransport

/// Several commands with one suspension.
extension StoreClient {
  /// Pipelines commands and returns their results in the same order. Each succeeds or fails on its
  /// own, and blocking commands are refused.
  ///
  /// The commands of one shard are sent in order, but a retry after a failover or a redirect may
  /// reorder them. Use ``transaction(_:)`` where that matters.
  public nonisolated(nonsending) func sendAll(
    _ commands: [StoreCommand]
  ) async -> [Result<StoreReply, StoreClientError>] {
    let span = startSpan("PIPELINE", batchSize: commands.count)
    let results =
      if let routes = smallRoutes(commands) {
        await sendSmall(commands, routes)
      } else {
        await sendOneByOne(commands)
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

  /// `nil` unless there are commands, and all of them may share calls.
  private nonisolated func smallRoutes(_ commands: [StoreCommand]) -> [SmallRoute]? {
    if commands.isEmpty || Task.isCancelled { return nil }
    let table = table
    var routes: [SmallRoute] = []
    routes.reserveCapacity(commands.count)
    for command in commands {
      guard let route = table.smallRoute(command) else { return nil }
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

  private func cancel(_ pipeline: Pipeline) {
    for isLocal in [true, false] { drainInbox(isLocal: isLocal) }
    for call in calls where call.keepsOrder { cancel(in: call) { $0.pipeline === pipeline } }
  }

  private func sendOneByOne(_ commands: [StoreCommand]) async -> [CallResult] {
    var results = [CallResult](repeating: .success(.null), count: commands.count)
    var (indices, calls) = ([Int](), [Call]())
    for (index, command) in commands.enumerated() {
      do throws(StoreClientError) {
        let route = try route(command)
        if route.isBlocking { throw Self.blocks(command) }
        indices.append(index)
        calls.append(Call(command, route))
        calls.last?.keepsOrder = true
      } catch {
        results[index] = .failure(error)
      }
    }
    for ((index, call), result) in zip(zip(indices, calls), await perform(calls)) {
      let mustSplit = call.route.isSplittable && result.isCrossShard
      results[index] = mustSplit ? await sendInParts(call.command) : result
    }
    return results
  }
}

/// Collects the replies to the small commands of one task. Unchecked: isolated to the client's actor
/// once its commands are posted.
final class Pipeline: @unchecked Sendable {
  fileprivate var task: Resumption<[Caller.Wakeup]>?
  private var replies: [Caller.Wakeup]
  private var missing: Int

  init(count: Int) {
    replies = Array(repeating: .reply(.null), count: count)
    missing = count
  }

  func complete(_ position: Int, _ reply: consuming Caller.Wakeup) {
    replies[position] = reply
    missing -= 1
    if missing == 0 { task.take()?.resume(exchange(&replies, with: [])) }
  }
}

/// Batching of commands, for bulk loads.
extension StoreClient {
  /// Commands for one shard that run together as one request.
  private struct Step {
    let route: Route
    /// The commands' positions in the caller's array.
    var indices: [Int] = []
    var byteCount = 0

    /// The limits are small enough not to delay other clients of the shard.
    static let (commandsMax, bytesMax) = (64, 64 << 10)
    var isFull: Bool { indices.count == Self.commandsMax || byteCount > Self.bytesMax }
  }

  /// Like ``sendAll(_:)``, but in any order, with several commands per request. Each request costs a
  /// sequence number and a log record, and both are more expensive than a small command.
  package func sendInSteps(
    _ commands: [StoreCommand]
  ) async -> [Result<StoreReply, StoreClientError>] {
    var (steps, open, single) = ([Step](), [Int: Step](), [Int]())
    for (index, command) in commands.enumerated() {
      // A command that cannot be routed, or needs more than its shard's connection, is sent alone.
      guard command.encoded.count < Step.bytesMax, let route = try? route(command),
        !route.needsPlainPort, !route.isStreamRead, !route.isBlocking, let slots = route.slots,
        let shard = topology.shard(of: slots.lowerBound)
      else {
        single.append(index)
        continue
      }
      var step =
        open.removeValue(forKey: shard.slots.lowerBound)
        ?? Step(route: Route(effect: .numbered, slots: slots))
      step.indices.append(index)
      step.byteCount += command.encoded.count
      open[shard.slots.lowerBound] = step.isFull ? nil : step
      if step.isFull { steps.append(step) }
    }
    steps += open.values
    var results = [Result<StoreReply, StoreClientError>?](repeating: nil, count: commands.count)
    let calls = steps.map { step in
      Call(StoreCommand(transaction: step.indices.map { commands[$0] }), step.route)
    }
    for (step, result) in zip(steps, await perform(calls)) {
      switch result {
      case .success(let reply):
        for (index, reply) in zip(step.indices, reply.array ?? []) {
          if case .error = reply { single.append(index) } else { results[index] = .success(reply) }
        }
      // The shard was split meanwhile, or the server rejected one of the commands.
      case .failure(let error)
      where error.code == .server || (error.code == .crossSlot && error.outcome == .notDone):
        single += step.indices
      case .failure(let error): for index in step.indices { results[index] = .failure(error) }
      }
    }
    for (index, result) in zip(single, await sendInAnyOrder(single.map { commands[$0] })) {
      results[index] = result
    }
    return results.map {
      $0 ?? .failure(StoreClientError(.badReply, .done, "the reply to a transaction is too short"))
    }
  }

  private func sendInAnyOrder(_ commands: [StoreCommand]) async -> [CallResult] {
    var results = [CallResult](repeating: .success(.null), count: commands.count)
    var (indices, calls) = ([Int](), [Call]())
    for (index, command) in commands.enumerated() {
      do throws(StoreClientError) {
        let route = try route(command)
        if route.isBlocking { throw Self.blocks(command) }
        indices.append(index)
        calls.append(Call(command, route))
      } catch {
        results[index] = .failure(error)
      }
    }
    for (index, result) in zip(indices, await perform(calls)) { results[index] = result }
    return results
  }
}

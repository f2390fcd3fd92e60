/// Batching of commands, for bulk loads.
extension StoreClient {
  /// Commands for one shard that run together as one request.
  private struct Step {
    let slot: Int
    /// The commands' positions in the caller's array.
    var indices: [Int] = []
    var words: [[UInt8]] = []
    var byteCount = 0

    /// The limits are small enough not to delay other clients of the shard.
    static let (commandsMax, bytesMax) = (64, 64 << 10)
    var isFull: Bool { indices.count == Self.commandsMax || byteCount > Self.bytesMax }

    mutating func append(_ index: Int, _ command: StoreCommand, _ size: Int) {
      indices.append(index)
      words.append(Array(String(command.words.count).utf8))
      words += command.words
      byteCount += size
    }

    var request: [[UInt8]] { [Array("EXEC".utf8), Array(String(indices.count).utf8)] + words }
  }

  /// Like ``sendAll(_:)``, but with several commands per request. Each request costs a sequence
  /// number and a log record, and both are more expensive than a small command.
  package func sendInSteps(
    _ commands: [StoreCommand]
  ) async -> [Result<StoreReply, StoreClientError>] {
    var (steps, open, single) = ([Step](), [Int: Step](), [Int]())
    for (index, command) in commands.enumerated() {
      let size = command.words.reduce(0) { $0 + $1.count }
      // A command that cannot be routed is sent alone, and gets its error that way.
      guard size < Step.bytesMax, let slot = try? route(command).slot,
        let shard = topology.shard(of: slot)
      else {
        single.append(index)
        continue
      }
      var step = open[shard.slots.lowerBound] ?? Step(slot: slot)
      step.append(index, command, size)
      open[shard.slots.lowerBound] = step.isFull ? nil : step
      if step.isFull { steps.append(step) }
    }
    steps += open.values
    var results = [Result<StoreReply, StoreClientError>?](repeating: nil, count: commands.count)
    let deadline = ContinuousClock.now + configuration.timeout
    let replies = steps.map { step in
      let reply = PendingReply(of: self)
      reply.call =
        begin(step.request, slot: step.slot, .numbered, by: deadline) { reply.complete($0) }?.id
      return reply
    }
    for (step, reply) in zip(steps, replies) {
      switch await result(of: reply) {
      case .success(let reply):
        for (index, reply) in zip(step.indices, reply.array ?? []) {
          if case .error = reply { single.append(index) } else { results[index] = .success(reply) }
        }
      // The shard was split meanwhile, or the server rejected one of the commands.
      case .failure(let error) where error.code == .server: single += step.indices
      case .failure(let error): for index in step.indices { results[index] = .failure(error) }
      }
    }
    for (index, result) in zip(single, await sendAll(single.map { commands[$0] })) {
      results[index] = result
    }
    return results.map {
      $0 ?? .failure(StoreClientError(.badReply, .done, "the reply to a transaction is too short"))
    }
  }
}

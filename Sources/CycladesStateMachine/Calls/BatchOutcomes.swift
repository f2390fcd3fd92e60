/// The outcome of each command of a batch.
@usableFromInline package struct BatchOutcomes: Sendable {
  /// `{ u32 size, bytes }` for each reply, in the order of their arrival.
  @usableFromInline var replies: [UInt8] = []
  /// By position, the offset of the reply, or the complement of an index into `errors`.
  @usableFromInline var places: [Int]
  @usableFromInline var errors: [ReplicationError] = []

  init(count: Int) { places = Array(repeating: ~0, count: count) }

  /// Takes the replies, each with its size, to consecutive commands.
  package mutating func complete(from first: Int, _ sized: RawSpan) {
    var (position, offset) = (first, replies.count)
    replies.append(copying: sized)
    _ = SizedItems.forEach(sized) { reply in
      places[position] = offset
      (position, offset) = (position + 1, offset + 4 + reply.byteCount)
    }
  }

  package mutating func complete(_ position: Int, _ result: Result<SmallBytes, ReplicationError>) {
    switch result {
    case .success(let reply):
      var sized = Reply()
      reply.withBytes {
        sized.append(littleEndian: UInt32($0.byteCount))
        sized.append($0)
      }
      places[position] = replies.count
      replies += sized.bytes
    case .failure(let error):
      places[position] = ~errors.count
      errors.append(error)
    }
  }

  @inlinable @inline(__always)
  package func read<Value>(_ position: Int, _ body: (RawSpan) -> Value) -> Result<
    Value, ReplicationError
  > {
    let place = places[position]
    let all = replies.rawSpan
    guard place >= 0 else { return .failure(errors[~place]) }
    return .success(body(all.extracting(place + 4..<SizedItems.end(of: all, at: place)!)))
  }
}

/// A batch that a replica works on. Unchecked: its task reads `outcomes` only once it is complete.
@usableFromInline package final class PendingBatch: @unchecked Sendable {
  package let commands: ProposalBatch
  package var outcomes: BatchOutcomes

  init(_ commands: ProposalBatch) {
    self.commands = commands
    outcomes = BatchOutcomes(count: commands.count)
    // The task allocates this, because freeing another thread's memory is slow.
    outcomes.replies.reserveCapacity(16 * commands.count)
  }
}

extension ProposalBatch {
  /// Submits the commands, and waits for all outcomes.
  ///
  /// - Parameter sinks: The reactors of a node. Each takes the commands of every *n*th group.
  @usableFromInline package nonisolated(nonsending) func submit(to sinks: [any CallSink])
    async throws(ReplicationError) -> BatchOutcomes
  {
    try checkLimits()
    var outcomes = sinks.count == 1 ? await submit(toOne: sinks[0]) : await submit(toSeveral: sinks)
    for (position, refusal) in refusals { outcomes.complete(position, .failure(refusal)) }
    return outcomes
  }

  @inline(__always)
  private nonisolated(nonsending) func submit(toOne sink: any CallSink) async -> BatchOutcomes {
    let pending = PendingBatch(self)
    if refusals.count == count { return pending.outcomes }
    do {
      _ = try await ReplicaCaller.wait {
        sink.submit(ReplicaCall(.command, .batch(pending), for: $0), RawSpan())
      }
      return pending.outcomes
    } catch {
      var failed = BatchOutcomes(count: count)
      failed.errors = [error]
      return failed
    }
  }

  private nonisolated(nonsending) func submit(toSeveral sinks: [any CallSink]) async
    -> BatchOutcomes
  {
    var positions = [[Int]](repeating: [], count: sinks.count)
    forEach { position, group, _ in positions[Int(group) % sinks.count].append(position) }
    let owners = sinks.indices.filter { !positions[$0].isEmpty }
    if owners.count == 1 { return await submit(toOne: sinks[owners[0]]) }
    return await withTaskGroup { [positions] group in
      for owner in owners {
        group.addTask { (positions[owner], await submit(toOne: sinks[owner])) }
      }
      var all = BatchOutcomes(count: count)
      for await (positions, part) in group {
        for position in positions {
          let place = part.places[position]
          all.places[position] = place < 0 ? place - all.errors.count : place + all.replies.count
        }
        all.replies += part.replies
        all.errors += part.errors
      }
      return all
    }
  }
}

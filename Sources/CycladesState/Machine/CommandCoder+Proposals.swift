public import CycladesStateMachine

extension CommandCoder {
  package nonisolated(nonsending) func propose(
    _ command: State.Command, _ key: IdempotencyKey, group: UInt32 = 0, in sink: any CallSink
  ) async throws -> State.Output {
    let bytes = ExtendedCommand.keyed(key).encoded(before: try encode(command))
    return try output(from: await sink.call(.command, bytes, group: group))
  }

  @inlinable @inline(__always) package nonisolated(nonsending) func propose(
    _ command: State.Command, group: UInt32 = 0, in sink: any CallSink
  ) async throws -> State.Output {
    try await ReplicaCaller.wait { caller in
      do throws(ReplicationError) {
        try withBytes(of: command) {
          sink.submit(ReplicaCall(.command, group: group, for: caller), $0)
        }
      } catch {
        caller.resume(.failure(error))
      }
    }.withBytes { try output(from: $0) }
  }

  @inlinable package nonisolated(nonsending) func propose(
    contentsOf commands: some Sequence<State.Command>, in sinks: [any CallSink],
    group: (State.Command) -> UInt32
  ) async throws(ReplicationError) -> [Result<State.Output, any Error>] {
    var batch = ProposalBatch(expecting: commands.underestimatedCount)
    for command in commands {
      let group = group(command)
      do { try withBytes(of: command) { batch.append($0, group: group) } } catch {
        batch.append(refusal: error)
      }
      if batch.isTooLarge { break }
    }
    let outcomes = try await batch.submit(to: sinks)
    return (0..<batch.count).map { position in
      switch outcomes.read(position, { reply in Result { try output(from: reply) } }) {
      case .success(let result): result
      case .failure(let error): .failure(error)
      }
    }
  }
}

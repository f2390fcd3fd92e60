internal import CycladesStateMachine

/// One run of a transaction's commands and scripts at its coordinator, on the results known so far.
///
/// Where a script needs a reply that is not known, it gets a guess and goes on. So one round trip tries
/// many calls, and only a run without any guess counts.
final class ProgramRun: CallRouter {
  enum Ending {
    /// Calls must be tried, or a value transferred.
    case incomplete
    case executed([UInt8])
    /// Nothing is to be written, and this is the reply.
    case rejected([UInt8])
  }

  private let graph: CallGraph
  private let splitter: CommandSplitter
  private let attempt: OpenAttempt
  private let coordinator: TransactionCoordinator
  /// By command code.
  private var lastReplies: [UInt16: [UInt8]] = [:]

  /// The guesses of a run, besides a multiple of those that have proved useful.
  private static let guessesMin = 64
  private static let graphBytesMax = 1 << 30
  private static let time = Command.named(Array("time".utf8).rawSpan)!

  init(_ graph: CallGraph, _ splitter: CommandSplitter, _ attempt: OpenAttempt) {
    (self.graph, self.splitter, self.attempt, coordinator) = (
      graph, splitter, attempt, attempt.coordinator
    )
    graph.beginRun()
    attempt.clock.start = nil
  }

  var isGuessing: Bool { graph.missCount > 0 || splitter.transfer != nil }

  func run(_ program: TransactionProgram) -> Ending {
    let share = Share(form: program.form, isRESP3: program.isRESP3)
    var reply = Reply()
    guard watchesHold(program.watched) else {
      reply.appendNullArray(share.version)
      return .rejected(reply.bytes)
    }
    if let reassignment = program.reassignment { splitter.keepTogether(reassignment.patterns) }
    let scripts = StoreShard(seed: 0, isAlone: true)
    scripts.shard.clusterVersion = VersionGate.interactiveTransactions.version
    if let error = scripts.enterContext(packed: program.context) { return .rejected(error) }
    let bounds = scripts.shard.scripts.limits.memoryBytes
    let memory = min(max(attempt.room, bounds.lowerBound), bounds.upperBound)
    scripts.shard.scripts.limits.memoryBytes = memory...memory
    scripts.shard.scope.router = self
    _ = scripts.shard.beginCheckpoint()
    defer { scripts.shard.endCheckpoint() }

    if program.form == .multi { reply.appendArray(program.commands.count) }
    for (index, packed) in program.commands.enumerated() where splitter.transfer == nil {
      guard let request = UnpackedCommand(packed, scripts.inner) else {
        return .rejected(StepResult.malformed.replies)
      }
      var own = Reply()
      if request.isScript {
        scripts.shard.scope.seed = attempt.id.digest &- UInt64(index)
        let context = ApplyContext(group: 0, slot: 0, time: attempt.time)
        scripts.perform(
          request.header, Arguments(packed.rawSpan, scripts.inner), context, mayWrite: true, &own)
      } else {
        own.append(contentsOf: splitter.reply(to: request, packed) ?? [])
      }
      guard graph.byteCount <= min(memory, Self.graphBytesMax) + 2 * attempt.programBytes else {
        let error =
          "-ERR the calls across shards exceed the memory limit; make fewer, or use --keep-together\r\n"
        return .rejected(share.failure(Array(error.utf8)))
      }
      if scripts.shard.isScriptStopped {
        return isGuessing ? .incomplete : .rejected(share.failure(own.bytes))
      }
      reply.append(own)
    }
    attempt.clock.end = scripts.shard.scripts.clock.lastLogged
    return isGuessing ? .incomplete : .executed(reply.bytes)
  }

  /// False if a watched key is known to have changed.
  private func watchesHold(_ watched: [[UInt8]]) -> Bool {
    stride(from: 1, to: watched.count, by: 2).allSatisfy {
      let key = watched[$0 - 1]
      let call = Call(kind: .watch, bytes: watched[$0], loans: [Loan(key: key)])
      return graph.perform(call, in: attempt.table.shard(of: key.rawSpan), .init(keys: [key]))?
        .reply.isEmpty ?? true
    }
  }

  // MARK: - CallRouter

  private var mayGuess: Bool {
    splitter.transfer == nil && graph.missCount < Self.guessesMin + 8 * graph.recentHitCount
  }

  func reply(to packed: [UInt8]) -> [UInt8]? {
    guard !isGuessing || mayGuess, let request = UnpackedCommand(packed, coordinator.list),
      let command = request.command
    else { return nil }
    // A guess is not worth locking all shards, unless the script is known to do that.
    if !command.hasKeySpec, isGuessing, lastReplies[command.code] == nil { return nil }
    guard let reply = splitter.reply(to: request, packed) else {
      guard command.hasKeySpec else { return nil }
      attempt.copies.noteMiss(request)
      return performOnCopies(request, packed) ?? coordinator.predictions[replyTo: request]
        ?? lastReplies[command.code]
        ?? Array(":0\r\n".utf8)
    }
    if !command.isReadOnly { _ = performOnCopies(request, packed) }
    lastReplies[command.code] = reply
    if reply.first != UInt8(ascii: "-") { coordinator.predictions[replyTo: request] = reply }
    return reply
  }

  private func performOnCopies(_ request: UnpackedCommand, _ packed: [UInt8]) -> [UInt8]? {
    if coordinator.plantedBug == .copiesIgnoreWrites, request.command?.isReadOnly == false {
      return nil
    }
    // With the seed of the shard's run, SPOP takes the same members.
    return attempt.copies.perform(
      request, packed, seed: attempt.id.digest &+ UInt64(graph.lastNumber))
  }

  func reply(toBuiltIn command: Command, _ words: [[UInt8]], _ version: RESPVersion) -> [UInt8]? {
    guard !isGuessing || mayGuess else { return nil }
    let publishes = command.name.hasSuffix("publish")
    let call = Call(kind: .builtIn, bytes: PackedCommand.pack(command, words, version))
    return graph.perform(call, in: attempt.home, .init(isWrite: publishes, isUnique: publishes))?
      .reply
      ?? (publishes ? Array(":0\r\n".utf8) : nil)
  }

  func startTime() -> UInt64 {
    let known =
      if let call = attempt.clock.call {
        graph.perform(call, in: attempt.home, .init())?.reply
      } else {
        reply(toBuiltIn: Self.time, [Array("time".utf8)], .v2)
      }
    let time = known.flatMap { $0.rawSpan.unsigned } ?? attempt.time * 1000
    if attempt.version.has(.sharedScriptTime) { attempt.clock.start = time }
    return time
  }
}

internal import CycladesPlanted
internal import CycladesStateMachine

extension TransactionProgram {
  func scriptContext(_ list: ArgumentList) -> ScriptContext? {
    let packed = context
    guard PackedCommand.decode(packed.rawSpan, into: list) != nil else { return nil }
    return try? ScriptContext(Arguments(packed.rawSpan, list))
  }
}

/// One run of the commands and scripts of a transaction or a group at its coordinator, on the results known so far.
///
/// Where a script needs a reply that is not known, it gets a guess and goes on. So one round trip tries
/// many calls, and only a run without any guess counts.
final class ProgramRun: CallRouter {
  enum Ending {
    /// Calls must be tried, or a value transferred.
    case incomplete
    /// The reply to each program.
    case executed([[UInt8]])
    /// Nothing is to be written, and this is the reply.
    case rejected([UInt8])
  }

  private let graph: CallGraph
  private let splitter: CommandSplitter
  private let attempt: OpenAttempt
  private let coordinator: TransactionCoordinator
  private let copies: KeyCopies
  private let clock: AttemptClock
  private var scriptCount: UInt64 = 0
  /// By command code.
  private var lastReplies: [UInt16: [UInt8]] = [:]

  /// The guesses of a run, besides a multiple of those that have proved useful.
  private static let guessesMin = 64
  /// The script steps of a probe, besides one for each byte of its arguments.
  private static let probeStepsMin: UInt64 = 5_000_000
  private static let graphBytesMax = 1 << 30
  private static let time = Command.named(Array("time".utf8).rawSpan)!

  init(
    _ graph: CallGraph, _ splitter: CommandSplitter, _ attempt: OpenAttempt, _ copies: KeyCopies,
    _ clock: AttemptClock
  ) {
    self.copies = copies
    self.clock = clock
    (self.graph, self.splitter, self.attempt, coordinator) = (
      graph, splitter, attempt, attempt.coordinator
    )
    graph.beginRun()
    clock.start = nil
  }

  var isGuessing: Bool { graph.missCount > 0 || splitter.transfer != nil }

  func run(_ programs: [TransactionProgram], room: Int, isProbe: Bool) -> Ending {
    guard watchesHold(programs[0].watched) else {
      var reply = Reply()
      reply.appendNullArray(programs[0].isRESP3 ? .v3 : .v2)
      return .rejected(reply.bytes)
    }
    if let reassignment = programs[0].reassignment { splitter.keepTogether(reassignment.patterns) }
    let scripts = StoreShard(seed: 0, isAlone: true)
    scripts.shard.clusterVersion = VersionGate.interactiveTransactions.version
    let bounds = scripts.shard.scripts.limits.memoryBytes
    let memory = min(max(room, bounds.lowerBound), bounds.upperBound)
    scripts.shard.scripts.limits.memoryBytes = memory...memory
    var bytesMax = min(memory, Self.graphBytesMax) + 2 * programs[0].byteCount
    if programs.count > 1 {
      scripts.shard.scripts.limits.steps = TransactionGroup.stepsMax
      bytesMax = TransactionGroup.callBytesMax
    } else if isProbe {
      let steps = Self.probeStepsMin + UInt64(programs[0].byteCount)
      scripts.shard.scripts.limits.steps = min(scripts.shard.scripts.limits.steps, steps)
    }
    scripts.shard.scope.router = self
    _ = scripts.shard.beginCheckpoint()
    defer { scripts.shard.endCheckpoint() }
    var replies: [[UInt8]] = []
    for program in programs {
      let ending = run(program, in: scripts, bytesMax: bytesMax)
      guard case .executed(let reply) = ending else { return ending }
      replies += reply
      graph.endProgram()
    }
    clock.end = scripts.shard.scripts.clock.lastLogged
    return isGuessing ? .incomplete : .executed(replies)
  }

  private func run(_ program: TransactionProgram, in scripts: StoreShard, bytesMax: Int) -> Ending {
    if let error = scripts.enterContext(packed: program.context) { return .rejected(error) }
    defer { scripts.leaveContext() }
    let share = Share(form: program.form)
    var reply = Reply()
    if program.form == .multi { reply.appendArray(program.commands.count) }
    for packed in program.commands where splitter.transfer == nil {
      guard let request = UnpackedCommand(packed, scripts.inner) else {
        return .rejected(StepError.malformedReply)
      }
      var own = Reply()
      if request.isScript {
        scripts.shard.scope.seed = attempt.id.digest &- scriptCount
        scriptCount += 1
        let context = ApplyContext(group: 0, slot: 0, time: attempt.time)
        scripts.perform(
          request.header, Arguments(packed.rawSpan, scripts.inner), context, mayWrite: true, &own)
      } else {
        own.append(contentsOf: splitter.reply(to: request, packed) ?? [])
      }
      guard graph.byteCount <= bytesMax else {
        let error =
          "-ERR the calls across shards exceed the memory limit; make fewer, or use --keep-together\r\n"
        return .rejected(share.failure(Array(error.utf8)))
      }
      if scripts.shard.isScriptStopped {
        return isGuessing ? .incomplete : .rejected(share.failure(own.bytes))
      }
      reply.append(own)
    }
    return .executed([reply.bytes])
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
    splitter.transfer == nil
      && graph.missCount < Self.guessesMin + 8 * Int(scriptCount) + 8 * graph.recentHitCount
  }

  func reply(to packed: [UInt8]) -> [UInt8]? {
    guard !isGuessing || mayGuess, let request = UnpackedCommand(packed, coordinator.list),
      let command = request.command
    else { return nil }
    // A guess is not worth locking all shards, unless the script is known to do that.
    if !command.hasKeySpec, isGuessing, lastReplies[command.code] == nil { return nil }
    guard let reply = splitter.reply(to: request, packed) else {
      guard command.hasKeySpec else { return nil }
      copies.noteMiss(request)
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
    if planted("copiesIgnoreWrites"), request.command?.isReadOnly == false {
      return nil
    }
    // With the seed of the shard's run, SPOP takes the same members.
    return copies.perform(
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
      if let call = clock.call {
        graph.perform(call, in: attempt.home, .init())?.reply
      } else {
        reply(toBuiltIn: Self.time, [Array("time".utf8)], .v2)
      }
    let time = known.flatMap { $0.rawSpan.unsigned } ?? attempt.time * 1000
    clock.start = time
    return time
  }
}

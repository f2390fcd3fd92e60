internal import CycladesStateMachine

extension Shard {
  /// The limits of each script before cluster version 3.
  private static let version1Limits: (steps: UInt64, memoryBytes: Int) = (20_000_000, 64 << 20)
  /// The memory of an event or a message, besides its key or its channel and payload.
  private static let (eventBytes, messageBytes) = (48, 96)

  /// The errors of commands that are limits of Cyclades, and not faults of the script.
  private static let limitErrors = Set(
    [
      ShardError.keyTooLong, .repeatedKeys, .patternTooSlow, .sortTooCostly, .sortResultTooLarge,
      .streamNamesTooLong, .scriptReplyTooLong,
    ].map { Array("-\($0.message(for: VersionGate.scriptUndo.version))\r\n".utf8) })

  /// The limits of the script that is about to run.
  var nextScriptLimits: (steps: UInt64, memoryBytes: Int) {
    guard let steps = checkpoint?.budget.steps else { return Self.version1Limits }
    let bounds = scripts.limits.memoryBytes
    return (steps, min(max(room, bounds.lowerBound), bounds.upperBound))
  }

  /// Accounts for a script that has run.
  mutating func noteScript(steps: UInt64, isStopped: Bool) {
    scripts.spentBytes += Int(steps) * Self.scriptStepBytes
    checkpoint?.budget.steps -= steps
    if isStopped { checkpoint?.isStopped = true }
  }

  /// The error that stops a script instead of a command, if an argument is larger than any value
  /// or message may be.
  func limitError(before command: Command, _ arguments: borrowing Arguments) -> String? {
    guard checkpoint != nil, arguments.bytes.byteCount > StoreLimits.elementBytesMax else {
      return nil
    }
    let limit = command.run == nil ? StoreLimits.elementBytesMax : valueBytesMax
    for index in 0..<arguments.count where arguments[index].byteCount > limit {
      return "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
    }
    return nil
  }

  /// Accounts for a command that a script has called.
  ///
  /// - Parameters:
  ///   - arguments: with the command's name.
  ///   - hadWritten: whether the script wrote before. Redis never refuses such a script memory.
  ///   - memoryBytes: the script's limit, which also applies to what is kept in order to undo it.
  /// - Returns: the error that stops the script, if it has reached a limit.
  mutating func limitError(
    after command: Command, _ arguments: borrowing Arguments, _ reply: Reply, hadWritten: Bool,
    memoryBytes: Int
  ) -> String? {
    guard var heldBytes = checkpoint?.budget.heldBytes else { return nil }
    if reply.bytes.first == UInt8(ascii: "-") {
      let isOutOfMemory = hadWritten && reply.bytes.starts(with: "-OOM ".utf8)
      guard isOutOfMemory || Self.limitErrors.contains(reply.bytes) else { return nil }
      return String(decoding: reply.bytes.dropFirst().dropLast(2), as: UTF8.self)
    }
    if command.run == nil {
      guard command.name.hasSuffix("publish") else { return nil }
      heldBytes += arguments.bytes.byteCount + Self.messageBytes
    } else {
      guard !command.isReadOnly else { return nil }
      for position in command.keyPositions(of: arguments) {
        heldBytes += arguments[position].byteCount + Self.eventBytes
      }
      // What a large command replaces must be freed as fast as the script can repeat it.
      if Self.mayBeCostly(command) { _ = table.sweep() }
    }
    checkpoint?.budget.heldBytes = heldBytes
    let usedBytes = table.sums.usedBytes
    let startBytes = checkpoint?.budget.startBytes ?? usedBytes
    checkpoint?.budget.startBytes = startBytes
    guard
      max(heldBytes, table.undoBytes) > memoryBytes
        || usedBytes > startBytes + UInt64(scripts.limits.growthBytes)
    else { return nil }
    return "ERR the script exceeded its memory limit; write or publish less per call."
  }
}

extension Shard {
  /// Finds the code for the first argument of EVAL, and charges for compiling it: a source of the
  /// context only once.
  mutating func code(for argument: RawSpan) -> ScriptCode {
    var code = ScriptCode()
    let hasReferences = scripts.context?.references.isEmpty == false
    let reference = hasReferences ? scripts.context?.references[argument.array] : nil
    if let stored = scripts.context?.stored {
      code.source = stored
      if scripts.context?.callsFunction == true { code.function = argument.array }
    } else if let reference {
      code.source = scripts.context?.sources[reference.source]
      code.function = reference.function
      if let compiled = scripts.compiled[reference.source] {
        code.bytecode = compiled.bytecode
        return code
      }
    }
    let byteCount = code.source?.count ?? argument.byteCount
    guard let steps = checkpoint?.budget.steps, byteCount >= CompiledScript.sourceBytesMin else {
      return code
    }
    let compiled: CompiledScript
    if let source = code.source {
      compiled = CompiledScript.of(source.rawSpan, isLibrary: !code.function.isEmpty)
      if let reference { scripts.compiled[reference.source] = compiled }
    } else {
      compiled = CompiledScript.of(argument, isLibrary: false)
    }
    checkpoint?.budget.steps -= min(compiled.steps, steps)
    code.bytecode = compiled.bytecode
    return code
  }
}

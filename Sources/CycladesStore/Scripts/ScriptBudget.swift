internal import CycladesReplication

/// The limits of scripts from cluster version 3. They decide what replicas apply, so only tests
/// change them.
struct ScriptLimits {
  /// About fifteen seconds, and what Redis does in four or more.
  var steps: UInt64 = 1_500_000_000
  /// A script may use as much memory as its shard has room for, within these bounds.
  var memoryBytes = (256 << 20)...(2 << 30)
  /// How much a script may add to the keys and values, even if its node has room for more.
  var growthBytes = 4 << 30
}

/// What is left to a script, or to all scripts of a transaction.
struct ScriptBudget {
  var steps: UInt64
  /// The memory of messages and keyspace events, which are held back until the end. It is counted
  /// on every replica, whether it records them or not.
  var heldBytes = 0
  /// The size of the keys and values after the first write.
  var startBytes: UInt64?
}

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
    ].map { Array("-\($0.message(for: .v3))\r\n".utf8) })

  /// The limits of the script that is about to run.
  var nextScriptLimits: (steps: UInt64, memoryBytes: Int) {
    guard let steps = checkpoint?.budget.steps else { return Self.version1Limits }
    let bounds = scriptLimits.memoryBytes
    return (steps, min(max(room, bounds.lowerBound), bounds.upperBound))
  }

  /// Accounts for a script that has run.
  mutating func noteScript(steps: UInt64, isStopped: Bool) {
    scriptBytes += Int(steps) * Self.scriptStepBytes
    checkpoint?.budget.steps -= steps
    if isStopped { checkpoint?.isStopped = true }
  }

  /// The error that stops a script instead of a command, if an argument is larger than any value
  /// or message may be.
  func limitError(before command: Command, _ arguments: borrowing Arguments) -> String? {
    guard checkpoint != nil, arguments.bytes.byteCount > StoreShard.elementBytesMax else {
      return nil
    }
    let limit = command.run == nil ? StoreShard.elementBytesMax : valueBytesMax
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
        || usedBytes > startBytes + UInt64(scriptLimits.growthBytes)
    else { return nil }
    return "ERR the script exceeded its memory limit; write or publish less per call."
  }
}

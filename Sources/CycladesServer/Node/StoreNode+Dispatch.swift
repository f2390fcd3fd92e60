import CycladesReplication
import CycladesStore
import CycladesTransport

/// What is refused, or held back, before it is started.
extension Client {
  /// Whether a command may be started; if not, the client was told, or is suspended. A script may become one
  /// that may do less.
  // Every command comes by here, where a call would cost more than the questions.
  @inline(__always)
  func admits(_ command: inout Command, _ arguments: borrowing Arguments) -> Bool {
    guard command.accepts(argumentCount: arguments.count) else {
      return rejectArity(of: command)
    }
    guard session.isTrusted || command.flags.contains(.noAuth) else {
      return reject { Refusals.stranger(&$0) }
    }
    if session.user?.rights != nil {
      guard mayRun(command, arguments) else { return false }
      command = asPermitted(command)
    }
    if session.version == .v2, !listening.isEmpty, !node.commands.isForListeners(command) {
      return reject { Refusals.listening(command, &$0) }
    }
    guard node.isRestricted else { return true }
    if node.memory.isShort, command.flags.contains(.denyOOM) {
      return rejectForRoom()
    }
    return !isHeldBack(command, arguments)
  }

  /// As in Redis, an EXEC that is refused ends its transaction.
  private func rejectArity(of command: Command) -> Bool {
    guard command.name == "exec" else { return reject { $0.appendWrongArity(command) } }
    transaction = ClientTransaction()
    return reject {
      $0.appendError(
        "EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command")
    }
  }

  /// What each client may have this reactor keep for it, however much others do.
  private static let keptBytesLeast = 16 << 10

  /// Whether the client may have something more kept for it, besides `byteCount` bytes; if not, it was told.
  ///
  /// Each has a bound of its own, but thousands of them would take all memory.
  func mayKeep(_ more: Int, besides byteCount: Int) -> Bool {
    if byteCount + more <= Self.keptBytesLeast { return true }
    if node.keptBytes + more <= node.keptBytesMax { return true }
    node.statistics.refusals += 1
    return reject {
      $0.appendError("OOM clients have queued, or listen to, as much as this node has memory for")
    }
  }

  /// Refuses the command at hand, as this node or another has no room for what it may need; returns false.
  @discardableResult
  func rejectForRoom() -> Bool {
    node.statistics.refusals += 1
    return reject { Refusals.short(of: node.memory.shortage, &$0) }
  }

  /// Answers the command at hand with the reason why it is not started, which dooms a transaction; returns
  /// false, for who asks whether it may be.
  @discardableResult
  func reject(_ write: (inout Reply) -> Void) -> Bool {
    transaction.doom()
    if let lastCommand { node.times.value.rejected(lastCommand.code) }
    answer(write)
    return false
  }
}

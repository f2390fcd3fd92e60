internal import CycladesRing
internal import CycladesStateMachine

/// The writes of a trial run, as sized commands.
struct RedoLog {
  /// `nil` if the run is for good, and records nothing.
  var seed: UInt64?
  var commands = Reply()
  /// Whether the commands are sure to leave the same values as the run did.
  var isExact = true

  /// The seed with which a write draws the same random numbers in the trial and when it is redone.
  func nextSeed(for command: Command) -> UInt64? {
    command.isReadOnly ? nil : seed.map { $0 &+ UInt64(commands.byteCount) }
  }

  /// Accounts for a command that has run, and returns whether it must be appended.
  mutating func needs(_ command: Command, reply: borrowing Reply) -> Bool {
    guard seed != nil, !command.isReadOnly else { return false }
    let hasFailed = reply.bytes.first == UInt8(ascii: "-")
    if hasFailed || command.crossesDatabases || command.deliversToConsumers { isExact = false }
    return !hasFailed
  }
}

extension Command {
  /// How many entries such a command delivers depends on the free memory.
  var deliversToConsumers: Bool {
    group == .stream && (name == "xreadgroup" || name == "xclaim" || name == "xautoclaim")
  }
}

/// A script that shares a transaction with other commands. It may use only its declared keys, which are
/// locked, and its redo is the writes that it has called.
final class PipelinedScript {
  var redo = RedoLog()
  private var keys: [UInt64] = []

  /// The sender then runs the script on its own, so no client sees this.
  static let refusal = "ERR the script cannot share a transaction"

  func declare(keysOf command: Command, _ arguments: borrowing Arguments) {
    keys.removeAll(keepingCapacity: true)
    for position in command.keyPositions(ofPacked: arguments) {
      keys.append(Ring.position(of: arguments[position]))
    }
  }

  /// - Parameter arguments: with the command's name.
  func admits(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard command.hasKeySpec, !command.crossesDatabases, !command.looksAtOtherKeys(arguments) else {
      return false
    }
    for position in command.keyPositions(of: arguments)
    where !keys.contains(Ring.position(of: arguments[position])) { return false }
    return true
  }
}

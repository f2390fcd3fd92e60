internal import CycladesPlanted
internal import CycladesStateMachine

/// Group commit on a hot key: like transactions that wait at one coordinator run one after the other
/// within the attempt of the first, so that they share its turn and its log entries.
final class TransactionGroup {
  /// The transactions after the first.
  var members: [Transaction] = []
  /// Their replies, once the attempt is being decided.
  var replies: [[UInt8]] = []

  static let countMax = 64
  /// A group that needs more script steps, or memory for its calls, runs one by one.
  static let stepsMax: UInt64 = 20_000_000
  static let callBytesMax = 8 << 20
  private static let programBytesMax = 64 << 10

  /// False for a program that must commit or fail alone.
  static func admits(_ program: TransactionProgram, _ list: ArgumentList) -> Bool {
    guard program.watched.isEmpty, program.session == nil, program.author.isEmpty,
      program.byteCount <= programBytesMax
    else { return false }
    // Any other command across shards would take a trial for each member.
    return program.hasScripts || program.form == .multi
      || program.commands.first.flatMap { UnpackedCommand($0, list) }?.listSides != nil
  }

  /// Passes on the result of the first. If that was not executed, the others go on without it.
  func finish(_ result: TransactionResult) {
    for (index, member) in members.enumerated() {
      switch result {
      case .executed:
        member.finish(planted("groupSharesReply") ? result : .executed(replies[index]))
      case .failed(.unknown) where !planted("groupRepeatsUnknown"): member.finish(result)
      default: member.retries.isOverdue ? member.finish(result) : member.start()
      }
    }
  }

  func finishLate(isExecuted: Bool) {
    for (member, reply) in zip(members, replies) { member.late?(isExecuted ? reply : []) }
  }
}

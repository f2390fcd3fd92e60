internal import CycladesRing
internal import CycladesStateMachine

/// What a coordinator remembers of earlier transactions. A wrong prediction costs only a round trip.
final class Predictions {
  /// The last reply to a command on a key.
  private var replies: [UInt64: [UInt8]] = [:]
  /// For how many more runs a program is expected to be interactive.
  private var programs: [UInt64: Int] = [:]

  /// The digests of scripts with large arguments that have used several shards.
  private(set) var spanningScripts: Set<UInt64> = []

  private static let countMax = 4096
  private static let replyBytesMax = 256
  private static let runsMax = 64

  private static func hash(_ command: UnpackedCommand) -> UInt64 {
    let key = command.positions.first.map { command.words[$0] } ?? []
    return Ring.position(of: key.rawSpan) &+ UInt64(command.header.code) << 8
      &+ UInt64(command.header.version.rawValue)
  }

  subscript(replyTo command: UnpackedCommand) -> [UInt8]? {
    get { replies[Self.hash(command)] }
    set {
      if replies.count >= Self.countMax { replies.removeAll(keepingCapacity: true) }
      replies[Self.hash(command)] = newValue.flatMap { $0.count <= Self.replyBytesMax ? $0 : nil }
    }
  }

  /// Programs with the same first command, first argument and first key count as the same.
  static func hash(_ program: TransactionProgram, _ list: ArgumentList, ignoresKey: Bool = false)
    -> UInt64?
  {
    guard program.form != .pipeline, let packed = program.commands.first,
      let header = PackedCommand.decode(packed.rawSpan, into: list),
      let command = Command.coded(header.code), list.count > 0
    else { return nil }
    let arguments = Arguments(packed.rawSpan, list)
    var positions = command.keyPositions(ofPacked: arguments)
    // A call by digest has its source in the context.
    return Ring.position(of: arguments[0]) &* 3
      &+ Ring.position(of: arguments[ignoresKey ? 0 : positions.next() ?? 0]) &+ UInt64(header.code)
      &+ UInt64(
        program.context.count) << 16
  }

  func noteInteractive(_ program: TransactionProgram, _ list: ArgumentList) {
    if programs.count >= Self.countMax { programs = [:] }
    if let hash = Self.hash(program, list) { programs[hash] = Self.runsMax }
  }

  /// Whether loans have recently failed such a program. Now and then a single run tries them again.
  func expectsInteractive(_ program: TransactionProgram, _ list: ArgumentList) -> Bool {
    guard !programs.isEmpty, let hash = Self.hash(program, list), let left = programs[hash] else {
      return false
    }
    programs[hash] = left > 1 ? left - 1 : Self.runsMax
    return left > 1
  }

  func note(shardCount: Int, ofLarge program: TransactionProgram, _ list: ArgumentList) {
    // A call by name or by digest has its source in the context.
    guard program.form == .command,
      let source = UnpackedCommand(program.context, list)?.words.dropFirst(2).first
        ?? UnpackedCommand(program.commands[0], list)?.words.first
    else { return }
    if spanningScripts.count >= Self.countMax { spanningScripts = [] }
    let digest = StoredScripts.digest(of: source.rawSpan)
    if shardCount > 1 { spanningScripts.insert(digest) } else { spanningScripts.remove(digest) }
  }

  func noteServedByLoans(_ program: TransactionProgram, _ list: ArgumentList) {
    if !programs.isEmpty, let hash = Self.hash(program, list) { programs[hash] = nil }
  }
}

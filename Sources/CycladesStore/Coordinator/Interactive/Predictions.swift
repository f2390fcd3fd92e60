internal import CycladesRing
internal import CycladesStateMachine

/// What a coordinator remembers of earlier transactions. A wrong prediction costs only a round trip.
final class Predictions {
  /// The last reply to a command on a key.
  private var replies: [UInt64: [UInt8]] = [:]
  /// For how many more runs a program is expected to be interactive.
  private var programs: [UInt64: Int] = [:]

  /// By digest, whether a script with a large argument leaves the shard of its declared keys.
  private(set) var leavesShard: [UInt64: Bool] = [:]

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

  /// The digest of a program that is one script.
  static func digest(of program: TransactionProgram, _ list: ArgumentList) -> UInt64? {
    guard program.form == .command else { return nil }
    // A call by name or by digest has its source in the context.
    let source =
      UnpackedCommand(program.context, list)?.words.dropFirst(2).first
      ?? UnpackedCommand(program.commands[0], list)?.words.first
    return source.map { StoredScripts.digest(of: $0.rawSpan) }
  }

  func note(shardCount: Int, ofLarge program: TransactionProgram, _ list: ArgumentList) {
    guard let digest = Self.digest(of: program, list) else { return }
    if leavesShard.count >= Self.countMax { leavesShard = [:] }
    // The keys of one call may share a shard by chance.
    leavesShard[digest] = shardCount > 1 ? true : leavesShard[digest] == true ? nil : false
  }

  func noteServedByLoans(_ program: TransactionProgram, _ list: ArgumentList) {
    if !programs.isEmpty, let hash = Self.hash(program, list) { programs[hash] = nil }
  }
}

internal import CycladesStateMachine

/// A packed command, taken apart.
struct UnpackedCommand {
  let header: PackedCommand.Header
  let words: [[UInt8]]
  /// `nil` for an internal code.
  let command: Command?
  /// The indices of its keys in `words`.
  let positions: [Int]
  private let flags: UInt8

  private static let flagsOffset = 2

  init?(_ packed: [UInt8], _ list: ArgumentList) {
    guard let header = PackedCommand.decode(packed.rawSpan, into: list) else { return nil }
    let arguments = Arguments(packed.rawSpan, list)
    var words: [[UInt8]] = []
    words.reserveCapacity(arguments.count)
    for index in 0..<arguments.count { words.append(arguments[index].array) }
    (self.header, self.words, flags) = (header, words, packed[Self.flagsOffset])
    command = Command.coded(header.code)
    if let command {
      positions = Array(command.keyPositions(ofPacked: arguments))
    } else {
      positions = []
    }
  }

  var keys: [[UInt8]] { positions.map { words[$0] } }

  /// The same command with other arguments.
  func packed(_ words: [[UInt8]]) -> [UInt8] {
    var packed = PackedCommand.pack(code: header.code, words, .v2)
    packed[Self.flagsOffset] = flags
    return packed
  }

  func has(_ word: StaticString, at index: Int) -> Bool {
    guard let given = words.dropFirst(index).first else { return false }
    return given.rawSpan.equals(word)
  }

  /// Whether it is a SORT whose patterns name further keys.
  var hasKeyPatterns: Bool {
    command?.isSort == true
      && words.indices.dropLast().contains {
        (has("BY", at: $0) || has("GET", at: $0)) && words[$0 + 1].contains(UInt8(ascii: "*"))
      }
  }

  func integer(at index: Int) -> Int? {
    guard let given = words.dropFirst(index).first else { return nil }
    return given.rawSpan.integer.map(Int.init)
  }
}

/// What a transaction is to do, whatever shards its keys are in.
struct TransactionProgram {
  var form = Share.Form.command
  var isRESP3 = false
  var commands: [[UInt8]] = []
  /// In place of `commands`.
  var pipeline = Pipeline()
  /// Key, version, key, version ...
  var watched: [[UInt8]] = []
  /// From the wrappers of a packed command; see ``Decide``.
  var author: [UInt8] = []
  var context: [UInt8] = []
  var session: [UInt64]?
  /// Whether it was an attempt of a queued waiter.
  var isQueuedAttempt = false
  var reassignment: Reassignment?
  /// Set for batches of pipelines, which are so few that each commit can name the open ones.
  var mayShareLocks = false

  var hasScripts: Bool {
    commands.contains { PackedCommand.command(of: $0)?.flags.contains(.script) == true }
  }

  var byteCount: Int { commands.reduce(pipeline.items.byteCount) { $0 + $1.count } }

  /// For how many milliseconds participants wait for the coordinator at first. Large steps take longer.
  var lockTimeout: Int { 1000 + byteCount / 25_000 }

  /// Whether a ``ValidatedRead`` can answer it, unless it needs loans.
  var isPlainRead: Bool {
    watched.isEmpty && session == nil
      && commands.allSatisfy { packed in
        guard let command = PackedCommand.command(of: packed) else { return false }
        return command.isValidatable || form == .command && command.avoidsLog
      }
  }
}

extension TransactionProgram {
  /// Unwraps a packed command; `nil` if it is malformed.
  init?(_ packed: [UInt8], _ list: ArgumentList) {
    self.init()
    var packed = packed
    while let code = PackedCommand.code(of: packed.rawSpan), Command.coded(code) == nil {
      guard let wrapper = UnpackedCommand(packed, list) else { return nil }
      let words = wrapper.words
      switch (code, words.count) {
      case (PackedCommand.authorCode, 2): (author, packed) = (words[0], words[1])
      case (PackedCommand.waitCode, 2): (isQueuedAttempt, packed) = (true, words[1])
      case (PackedCommand.scriptContextCode, 2...):
        (context, packed) = (wrapper.packed([words[0], []] + words[2...]), words[1])
      case (PackedCommand.onceCode, 4):
        session = (0..<3).map { UInt64(clamping: wrapper.integer(at: $0) ?? 0) }
        packed = words[3]
      case (PackedCommand.transactionCode, 1...):
        guard let count = wrapper.integer(at: 0), (0...(words.count - 1) / 2).contains(count) else {
          return nil
        }
        (form, isRESP3) = (.multi, wrapper.header.version == .v3)
        watched = Array(words[1..<1 + 2 * count])
        commands = Array(words[(1 + 2 * count)...])
        return
      default:
        commands = [packed]
        return
      }
    }
    commands = [packed]
  }
}

extension PackedCommand {
  /// The data command that some packed bytes call; `nil` for a wrapper or an internal code.
  package static func command(of packed: [UInt8]) -> Command? {
    code(of: packed.rawSpan).flatMap(Command.coded)
  }
}

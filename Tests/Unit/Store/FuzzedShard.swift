import CycladesStateMachine

@testable import CycladesStore

/// Reads any bytes as commands for a shard, by the syntax that the command table gives each, with mistakes; and looks
/// at what holds whatever they are.
///
/// Both the tests and `make fuzz-commands` run it: the first with random bytes, the second guided by coverage and with
/// sanitizers.
struct FuzzedShard {
  private var input: ArraySlice<UInt8>
  private let harness = Harness(valueBytesMax: valueBytesMax, memoryBytesMax: 1 << 20)
  /// The commands that were carried out without an error.
  private(set) var succeeded: Set<String> = []

  private static let valueBytesMax = 1 << 14
  static let commands = Command.all.filter { $0.run != nil && !$0.flags.contains(.script) }
  private static let integers = [
    "0", "1", "2", "3", "-1", "-2", "7", "64", "1000", "16383", "2147483647", "2147483648",
    "-2147483649",
    "4294967296", "1700000000500", "9223372036854775807", "-9223372036854775808",
    "9223372036854775",
  ]
  private static let doubles = [
    "0", "1", "-1.5", "13.4", "85.05112878", "180", "1e308", "5e-324", "inf", "-inf", "nan", "(1",
    "-0",
  ]
  private static let strings = [
    "a", "b", "c", "", "0", "1", "-", "+", "[a", "(c", "*", "$", ">", "~", "#", "#1", "0-1", "5-*",
    "18446744073709551615-18446744073709551615", "u8", "i64", "k*", "k*->a", "[^a]?\\", "AND",
    "NOT",
    String(repeating: "x", count: 300),
  ]

  init(_ bytes: [UInt8]) { input = bytes[...] }

  /// Runs all commands; returns the first promise that is broken, with the command that did it.
  mutating func run() -> String? {
    while !input.isEmpty {
      let mood = next()
      harness.version = mood & 1 == 0 ? .v2 : .v3
      harness.database = mood & 30 == 0 ? 1 : 0
      harness.time += mood >= 240 ? 1 << UInt64(mood - 240) : 0
      let command = Self.commands[next() % Self.commands.count]
      var words = [Array(command.name.utf8)]
      for argument in command.arguments { append(argument, to: &words) }
      if let flaw = perform(command, words) {
        return "\(words.map { String(decoding: $0, as: UTF8.self) }) \(flaw)"
      }
    }
    return restores() ? nil : "the snapshot of the shard brings another state"
  }

  private mutating func perform(_ command: Command, _ words: [[UInt8]]) -> String? {
    harness.shard.advance(to: harness.time)
    let before = harness.shard.digest
    guard let reply = Node(parsing: harness.run(words)) else {
      return "is not answered with one value"
    }
    if command.isReadOnly, harness.shard.digest != before { return "changes what it is to read" }
    if case .leaf(UInt8(ascii: "-"), _) = reply { return nil }
    succeeded.insert(command.name)
    return nil
  }

  private func restores() -> Bool {
    let copy = Harness(valueBytesMax: Self.valueBytesMax).shard
    var source = harness.shard.snapshot()
    var part = Reply()
    while source.next(into: &part, byteCountTarget: 4096) {
      guard (try? copy.restore(part: part.bytes)) != nil else { return false }
      part = Reply()
    }
    return copy.isRestored && copy.digest == harness.shard.digest
  }

  // MARK: Bytes as words

  private mutating func next() -> Int { Int(input.popFirst() ?? 0) }

  private mutating func append(_ argument: CommandSyntax.Argument, to words: inout [[UInt8]]) {
    let choice = next()
    let count =
      switch choice {
      case 254: 0
      case 255: 2
      case _ where argument.isOptional && choice % 3 != 0: 0
      default: argument.isRepeated ? 1 + choice / 3 % 4 : 1
      }
    for _ in 0..<count {
      if let token = argument.token { words.append(Array(token.utf8)) }
      switch argument.kind {
      case .token: break
      case .value(_, let type): words.append(value(of: type))
      case .oneOf(let choices): append(choices[next() % choices.count], to: &words)
      case .block(let parts): for part in parts { append(part, to: &words) }
      }
    }
  }

  private mutating func value(of type: String) -> [UInt8] {
    let choice = next()
    if choice >= 248 { return (0..<next() % 64).map { _ in UInt8(next()) } }
    if type == "key" { return Array("k\(choice % 6)".utf8) }
    let usual =
      type == "double"
      ? Self.doubles : type == "integer" || type == "unix-time" ? Self.integers : Self.strings
    let all = choice < 224 ? usual : [Self.integers, Self.doubles, Self.strings][choice % 3]
    return Array(all[(choice < 224 ? choice : next()) % all.count].utf8)
  }
}

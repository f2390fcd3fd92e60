internal import CycladesStateMachine

/// A user's ACL, in the form in which a shard checks the commands that the user's scripts call.
package struct ScriptPermissions: Sendable {
  package typealias KeyRule = (pattern: GlobPattern, uses: Command.KeyUse)

  /// One set of rules. A request is allowed if one selector allows all of it.
  package struct Selector: Sendable {
    /// One bit for each command code: whether the command is allowed with any first argument.
    fileprivate var codes = [UInt8](repeating: 0, count: 64)
    /// The allowed subcommands or first arguments of other commands, as `command|word`, separated
    /// by spaces.
    fileprivate var subcommands: [UInt8] = []
    /// `nil` allows all.
    fileprivate var keys: [KeyRule]?
    fileprivate var channels: [GlobPattern]?
  }

  private let user: String
  private let selectors: [Selector]

  package init(user: String, selectors: [Selector]) {
    self.user = user
    self.selectors = selectors
  }

  /// The steps that checking a request costs.
  func steps(for command: Command, _ arguments: borrowing Arguments) -> Int {
    var byteCount = command.group == .pubsub && arguments.count > 1 ? arguments[1].byteCount : 0
    for position in command.keyPositions(of: arguments) {
      byteCount += 1 + arguments[position].byteCount
    }
    return selectors.reduce(0) {
      $0 + 10 + (($1.keys?.count ?? 0) + ($1.channels?.count ?? 0)) * byteCount
    }
  }

  /// Why a request is refused, in Redis' words; `nil` if it is not. Its keys have no database prefix.
  func refusal(of command: Command, _ arguments: borrowing Arguments) -> String? {
    var refusal: String?
    for selector in selectors where selector.allows(command, arguments) {
      if !selector.allowsKeys(command, arguments) {
        refusal = "No permissions to access a key"
      } else if !selector.allowsChannel(command, arguments) {
        refusal = "No permissions to access a channel"
      } else {
        return nil
      }
    }
    if let refusal { return refusal }
    let name = command.fullName(Self.firstWord(of: arguments))
    return "User \(user) has no permissions to run the '\(name)' command"
  }

  fileprivate static func firstWord(of arguments: borrowing Arguments) -> String {
    arguments.count > 1 && arguments[1].byteCount <= 128 ? arguments.string(1).lowercased() : ""
  }

  /// `| user | u32 count | count x selector |`
  func encode(into bytes: inout Reply) {
    bytes.append(sized: Array(user.utf8))
    bytes.append(littleEndian: UInt32(selectors.count))
    for selector in selectors { selector.encode(into: &bytes) }
  }

  init(_ reader: inout ByteReader) throws(RecordError) {
    user = String(decoding: try reader.sizedBytes(), as: UTF8.self)
    var selectors: [Selector] = []
    let count: UInt32 = try reader.integer()
    for _ in 0..<count { selectors.append(try Selector(&reader)) }
    self.selectors = selectors
  }
}

extension ScriptPermissions.Selector {
  private static let keyUses = Dictionary(
    uniqueKeysWithValues: Command.all.map { ($0.code, $0.keyUses) })
  /// The count of a list that is `nil`.
  private static let unrestricted = UInt32.max

  /// - Parameter names: the allowed commands, and subcommands as `command|subcommand`.
  package init(names: Set<String>, keys: [ScriptPermissions.KeyRule]?, channels: [GlobPattern]?) {
    self.keys = keys
    self.channels = channels
    var others = names
    for command in Command.all {
      let all =
        command.subcommands.isEmpty ? [command.name] : command.subcommands.map(command.fullName)
      guard names.isSuperset(of: all) else { continue }
      codes[Int(command.code) / 8] |= 1 << UInt8(command.code % 8)
      others.subtract(all)
    }
    subcommands = Array(others.sorted().joined(separator: " ").utf8)
  }

  fileprivate func allows(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    if codes[Int(command.code) / 8] >> UInt8(command.code % 8) & 1 != 0 { return true }
    let name = "\(command.name)|\(ScriptPermissions.firstWord(of: arguments))"
    return subcommands.split(separator: UInt8(ascii: " ")).contains { $0.elementsEqual(name.utf8) }
  }

  fileprivate func allowsKeys(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard let keys, command.hasKeys else { return true }
    var uses = Self.keyUses[command.code] ?? []
    if command.name == "set" {
      // The command table lists all that SET may do, but it reads only with GET.
      uses = [.changes]
      for index in 3..<max(3, arguments.count) where arguments.equals(index, "GET") {
        uses[0].insert(.reads)
      }
    }
    for (index, position) in command.keyPositions(of: arguments).enumerated() {
      let key = arguments[position].array
      let use = index < uses.count ? uses[index] : uses.last ?? [.reads, .changes]
      guard keys.contains(where: { $0.uses.isSuperset(of: use) && $0.pattern.matches(key) }) else {
        return false
      }
    }
    return !command.looksAtOtherKeys(arguments)
  }

  fileprivate func allowsChannel(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard let channels, command.name == "publish" || command.name == "spublish", arguments.count > 1
    else { return true }
    let channel = arguments[1].array
    return channels.contains { $0.matches(channel) }
  }

  /// `| codes [64] | subcommands | u32 count | count x (u8 uses | key) | u32 count | count x channel |`
  fileprivate func encode(into bytes: inout Reply) {
    bytes.append(contentsOf: codes)
    bytes.append(sized: subcommands)
    bytes.append(littleEndian: keys.map { UInt32($0.count) } ?? Self.unrestricted)
    for rule in keys ?? [] {
      bytes.append(rule.uses.rawValue)
      bytes.append(sized: rule.pattern.pattern)
    }
    bytes.append(littleEndian: channels.map { UInt32($0.count) } ?? Self.unrestricted)
    for channel in channels ?? [] { bytes.append(sized: channel.pattern) }
  }

  fileprivate init(_ reader: inout ByteReader) throws(RecordError) {
    codes = try reader.span(64).array
    subcommands = try reader.sizedBytes()
    var count: UInt32 = try reader.integer()
    if count != Self.unrestricted {
      keys = []
      for _ in 0..<count {
        let uses = Command.KeyUse(rawValue: try reader.integer())
        let pattern = GlobPattern(try reader.sizedBytes())
        keys?.append((pattern, uses))
      }
    }
    count = try reader.integer()
    if count != Self.unrestricted {
      channels = []
      for _ in 0..<count {
        let pattern = GlobPattern(try reader.sizedBytes())
        channels?.append(pattern)
      }
    }
  }
}

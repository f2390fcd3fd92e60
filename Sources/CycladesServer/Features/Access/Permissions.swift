import CycladesReplication
import CycladesStore

/// A user's ACL: the commands, keys and channels that it may use.
///
/// Commands are allowed individually, and subcommands as `command|subcommand`. The rules are those
/// of Redis' ACLs and apply in order. A command nested in another request, as `StoreClient` sends
/// them, is checked by itself.
final class Permissions: Sendable {
  private struct KeyPattern {
    let pattern: GlobPattern
    let uses: Command.KeyUse
  }

  /// Why a request is refused.
  enum Refusal: Equatable {
    case command(String)
    case key
    case channel
    /// SORT would read keys that are not among its arguments.
    case sorting
    /// A script could call this command, which the user may not run.
    case script(String)

    /// The error reply, in Redis' words if it has any.
    var text: String {
      switch self {
      case .command(let name):
        "NOPERM this user has no permissions to run the '\(name)' command"
      case .key:
        "NOPERM this user has no permissions to access one of the keys used as arguments"
      case .channel:
        "NOPERM this user has no permissions to access one of the channels used as arguments"
      case .sorting: "NOPERM this user has no permissions for BY and GET with all keys"
      case .script(let name):
        "NOPERM this user has no permissions to run scripts, which could call '\(name)'"
      }
    }
  }

  /// The names of the allowed commands and subcommands.
  private let names: Set<String>
  /// Whether each command without subcommands is allowed, by its code.
  private let codes: [Bool]
  /// How the keys of each command are used, by its code.
  private let uses: [[Command.KeyUse]]
  /// `nil` allows all.
  private let keys: [KeyPattern]?
  private let channels: [GlobPattern]?
  private let channelNames: Set<[UInt8]>
  /// Why the user may not run scripts; `nil` if it may.
  private let scriptRefusal: Refusal?
  /// The same for read-only scripts.
  private let readingScriptRefusal: Refusal?

  /// All names that can be allowed.
  private static let allNames = Set(Command.all.flatMap(names))

  private static func names(of command: Command) -> [String] {
    let subcommands = command.subcommands
    return subcommands.isEmpty ? [command.name] : subcommands.map { "\(command.name)|\($0)" }
  }

  /// The subcommands in `@admin` and `@dangerous` whose parent commands are mostly harmless.
  private static let dangerous: Set<String> = [
    "acl|getuser", "acl|list", "acl|users", "client|kill", "client|list", "client|no-evict",
    "client|pause", "client|unblock", "client|unpause",
    "config|get", "config|resetstat", "config|set", "cyclades|export", "cyclades|nodes",
    "latency|histogram", "latency|history", "latency|latest", "latency|reset", "slowlog|get",
    "slowlog|len", "slowlog|reset",
  ]

  /// The subcommands in `@write` whose parent command mostly reads.
  private static let writing = Command.functionWrites.map { "function|\($0)" }

  // MARK: - Parsing

  /// Whether a word has the form of a rule about commands, keys or channels.
  static func isRule(_ word: Substring) -> Bool {
    let keywords = [
      "allkeys", "resetkeys", "allchannels", "resetchannels", "allcommands", "nocommands",
    ]
    return word.first.map("~%&+-".contains) == true || keywords.contains(word.lowercased())
  }

  /// Parses rules; `nil` if they allow everything.
  ///
  /// - Throws: `AccessError` for a word that is not a command, key or channel rule.
  static func parse(_ rules: [Substring]) throws(AccessError) -> Permissions? {
    var names: Set<String> = []
    var keys: [KeyPattern]? = []
    var channels: [Substring]? = []
    for rule in rules {
      let rest = rule.dropFirst()
      switch rule.lowercased() {
      case "allkeys", "~*": keys = nil
      case "resetkeys": keys = []
      case "allchannels", "&*": channels = nil
      case "resetchannels": channels = []
      case "allcommands": names = allNames
      case "nocommands": names = []
      default:
        switch rule.first {
        case "~", "%": keys?.append(try keyPattern(rule))
        case "&": channels?.append(rest)
        case "+": names.formUnion(try named(rest.lowercased()))
        case "-": names.subtract(try named(rest.lowercased()))
        default:
          throw AccessError(
            "'\(rule)' is not a rule; rules look like on, >password, ~keys, &channels or +command, and "
              + "a comment begins with '#'")
        }
      }
    }
    if names == allNames, keys == nil, channels == nil { return nil }
    return Permissions(names, keys, channels)
  }

  private static func keyPattern(_ rule: Substring) throws(AccessError) -> KeyPattern {
    guard rule.first == "%" else {
      return KeyPattern(pattern: GlobPattern(String(rule.dropFirst())), uses: [.reads, .changes])
    }
    let parts = rule.dropFirst().split(
      separator: "~", maxSplits: 1, omittingEmptySubsequences: false)
    let letters = parts[0].uppercased()
    guard parts.count == 2, ["R", "W", "RW"].contains(letters) else {
      throw AccessError("'\(rule)' is not of the form %R~pattern, %W~pattern or %RW~pattern")
    }
    var uses: Command.KeyUse = []
    if letters.contains("R") { uses.insert(.reads) }
    if letters.contains("W") { uses.insert(.changes) }
    return KeyPattern(pattern: GlobPattern(String(parts[1])), uses: uses)
  }

  /// The names that a command or `@category` in a rule stands for.
  private static func named(_ name: String) throws(AccessError) -> Set<String> {
    if name == "@all" { return allNames }
    if name.hasPrefix("@") {
      let category = String(name.dropFirst())
      guard Command.accessCategories.contains(category) else {
        throw AccessError("unknown category '\(name)'")
      }
      var names = Set(
        Command.all.filter { $0.accessCategories.contains(category) }.flatMap { self.names(of: $0) }
      )
      if ["admin", "dangerous"].contains(category) { names.formUnion(dangerous) }
      if category == "write" { names.formUnion(writing) }
      return names
    }
    if allNames.contains(name) { return [name] }
    let names = allNames.filter { $0.hasPrefix(name + "|") }
    guard !names.isEmpty else { throw AccessError("unknown command '\(name)'") }
    return names
  }

  private init(_ names: Set<String>, _ keys: [KeyPattern]?, _ channels: [Substring]?) {
    self.names = names
    self.keys = keys
    self.channels = channels?.map { GlobPattern(String($0)) }
    channelNames = Set((channels ?? []).map { Array($0.utf8) })
    let count = Int(Command.all.map(\.code).max() ?? 0) + 1
    var codes = [Bool](repeating: false, count: count)
    var uses = [[Command.KeyUse]](repeating: [], count: count)
    for command in Command.all {
      // Any user may authenticate as another.
      codes[Int(command.code)] = names.contains(command.name) || command.flags.contains(.noAuth)
      uses[Int(command.code)] = command.keyUses
    }
    (self.codes, self.uses) = (codes, uses)
    // SORT and KEYS are `@dangerous` only for their cost, which a script's step budget bounds.
    let missing = Command.all.filter { command in
      command.isForScripts && !command.accessCategories.contains("dangerous")
        && !names.isSuperset(of: Self.names(of: command))
    }
    scriptRefusal = missing.first.map { .script($0.name) }
    readingScriptRefusal = missing.first(where: \.isReadOnly).map { .script($0.name) }
  }

  // MARK: - Checking

  /// Whether the user may publish to every channel. If not, its scripts may not publish at all.
  var mayPublishAnywhere: Bool { channels == nil && names.isSuperset(of: ["publish", "spublish"]) }

  /// Whether some keys are off limits. If so, the user's scripts may use only their declared keys.
  var restrictsKeys: Bool { keys != nil }

  /// Why a request is refused; `nil` when it is not.
  func refusal(of command: Command, _ arguments: borrowing Arguments) -> Refusal? {
    let code = Int(command.code)
    if !codes[code], let refused = refusedName(of: command, arguments) { return .command(refused) }
    if command.flags.contains(.script),
      let refusal = command.isReadOnly ? readingScriptRefusal : scriptRefusal
    {
      return refusal
    }
    if let keys, command.hasKeys {
      var uses = uses[code]
      // The command table lists all that SET may do, but it reads only with GET.
      if command.name == "set", !Self.has("GET", arguments, from: 3) { uses = [.changes] }
      for (index, position) in command.keyPositions(of: arguments).enumerated() {
        let key = [UInt8](copying: arguments[position])
        let use = index < uses.count ? uses[index] : uses.last ?? [.reads, .changes]
        guard keys.contains(where: { $0.uses.isSuperset(of: use) && $0.pattern.matches(key) })
        else {
          return .key
        }
      }
      if command.looksAtOtherKeys(arguments) { return .sorting }
    }
    if let channels, command.group == .pubsub {
      return mayUse(channels, command, arguments) ? nil : .channel
    }
    return nil
  }

  /// The name of the forbidden command or subcommand; `nil` if it is allowed.
  private func refusedName(of command: Command, _ arguments: borrowing Arguments) -> String? {
    guard !command.subcommands.isEmpty, arguments.count > 1 else { return command.name }
    let subcommand = String(arguments.string(1).prefix(32)).lowercased()
    let name = "\(command.name)|\(subcommand)"
    // These only wrap another command, which is checked by itself.
    let isEnvelope = ["cyclades|once", "cyclades|session", "cyclades|all"].contains(name)
    return isEnvelope || names.contains(name) ? nil : name
  }

  private static func has(
    _ word: StaticString, _ arguments: borrowing Arguments, from first: Int
  ) -> Bool {
    for index in first..<max(arguments.count, first) where arguments.equals(index, word) {
      return true
    }
    return false
  }

  private func mayUse(
    _ channels: [GlobPattern], _ command: Command, _ arguments: borrowing Arguments
  ) -> Bool {
    let last: Int
    switch command.name {
    case "publish", "spublish": last = 1
    case "subscribe", "ssubscribe", "psubscribe": last = arguments.count - 1
    default: return true
    }
    for index in 1..<last + 1 {
      let name = [UInt8](copying: arguments[index])
      // A pattern can match more than a rule that matches it, so it must equal a rule.
      let isAllowed =
        command.name == "psubscribe"
        ? channelNames.contains(name) : channels.contains { $0.matches(name) }
      guard isAllowed else { return false }
    }
    return true
  }
}

/// An error in the users file.
struct AccessError: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }
}

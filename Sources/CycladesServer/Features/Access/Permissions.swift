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

  /// A rule of the form `~pattern`, `%R~pattern`, `%W~pattern` or `%RW~pattern`.
  struct KeyRule {
    let pattern: String
    var uses: Command.KeyUse

    init?(_ rule: String) {
      guard let tilde = rule.firstIndex(of: "~") else { return nil }
      switch rule[..<tilde].uppercased() {
      case "", "%RW", "%WR": uses = [.reads, .changes]
      case "%R": uses = .reads
      case "%W": uses = .changes
      default: return nil
      }
      pattern = String(rule[tilde...].dropFirst())
    }

    var text: String { (uses == .reads ? "%R~" : uses == .changes ? "%W~" : "~") + pattern }
  }

  /// Why a request is refused.
  enum Refusal: Equatable {
    case command(String)
    case key(String)
    case channel(String)
    /// SORT would read keys that are not among its arguments.
    case sorting

    /// The error reply, in Redis' words if it has any.
    func text(for user: String) -> String {
      switch self {
      case .key: "NOPERM No permissions to access a key"
      case .channel: "NOPERM No permissions to access a channel"
      case .command, .sorting: "NOPERM \(explanation(for: user))"
      }
    }

    /// The reply to ACL DRYRUN.
    func explanation(for user: String) -> String {
      let action =
        switch self {
        case .command(let name): "to run the '\(name)' command"
        case .key(let name): "to access the '\(name)' key"
        case .channel(let name): "to access the '\(name)' channel"
        case .sorting: "for BY and GET with all keys"
        }
      return "User \(user) has no permissions \(action)"
    }

    /// The `reason` and `object` of ACL LOG.
    var logged: (reason: String, object: String) {
      switch self {
      case .command(let name): ("command", name)
      case .key(let name): ("key", name)
      case .channel(let name): ("channel", name)
      case .sorting: ("command", "sort")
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
  /// The rules in parentheses, each of which may allow what these do not.
  private let selectors: [Permissions]
  /// These rules and the selectors, for shards to check the commands of scripts.
  let forScripts: [ScriptPermissions.Selector]

  /// All names that can be allowed.
  private static let allNames = Set(Command.all.flatMap(\.accessNames))

  /// Commands and categories of Redis and Valkey that this server lacks, and that their rules name.
  private static let foreign = Set(
    """
    pfdebug pfselftest restore-asking clusterscan client|capa client|import-source script|show
    commandlog commandlog|get commandlog|help commandlog|len commandlog|reset cluster|addslots
    cluster|addslotsrange cluster|bumpepoch cluster|cancelslotmigrations cluster|delslots
    cluster|delslotsrange cluster|failover cluster|flushslot cluster|flushslots cluster|forget
    cluster|getslotmigrations cluster|meet cluster|migrateslots cluster|replicate cluster|reset
    cluster|set-config-epoch cluster|setslot cluster|syncslots
    @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk
    """.split(whereSeparator: \.isWhitespace).map(String.init))

  // MARK: - Parsing

  /// The permissions that a user's rules give; `nil` if they allow everything.
  static func make(_ rules: UserRules) -> Permissions? {
    let root = rules.root
    if root.keys == ["~*"], root.channels == ["&*"], names(of: root).isSuperset(of: allNames) {
      return nil
    }
    return Permissions(root, selectors: rules.selectors.map { Permissions($0, selectors: []) })
  }

  private static func names(of selector: UserRules.Selector) -> Set<String> {
    selector.commands.reduce(into: []) { allowed, rule in
      let named = names(in: rule) ?? []
      if rule.hasPrefix("+") { return allowed.formUnion(named) }
      // Forbidding a command also forbids the first arguments that it was allowed with.
      allowed = allowed.filter {
        !named.contains($0) && !named.contains(String($0.prefix { $0 != "|" }))
      }
    }
  }

  /// The names that a rule such as `+get` or `-@write` stands for; `nil` if it names nothing known.
  static func names(in rule: String) -> Set<String>? {
    let name = String(rule.dropFirst())
    if name == "@all" { return allNames }
    if foreign.contains(name) { return [] }
    if name.hasPrefix("@") { return categories[String(name.dropFirst())] }
    let known = allNames.filter { $0 == name || $0.hasPrefix(name + "|") }
    if !known.isEmpty { return known }
    // As in `+select|1`, a command without subcommands may be allowed with one first argument.
    let parts = name.split(separator: "|", omittingEmptySubsequences: false)
    if rule.hasPrefix("+"), parts.count == 2, allNames.contains(String(parts[0])), !parts[1].isEmpty
    {
      return [name]
    }
    return nil
  }

  /// The names in each category.
  private static let categories = Dictionary(
    uniqueKeysWithValues: Command.accessCategories.map { ($0, Set(Command.accessNames(in: $0))) })

  private init(_ selector: UserRules.Selector, selectors: [Permissions]) {
    let names = Self.names(of: selector)
    let keys =
      selector.keys == ["~*"]
      ? nil
      : selector.keys.compactMap(KeyRule.init).map {
        KeyPattern(pattern: GlobPattern($0.pattern), uses: $0.uses)
      }
    let channels = selector.channels == ["&*"] ? nil : selector.channels.map { $0.dropFirst() }
    self.selectors = selectors
    self.names = names
    self.keys = keys
    let own = ScriptPermissions.Selector(
      names: names, keys: keys?.map { ($0.pattern, $0.uses) },
      channels: channels?.map { GlobPattern(String($0)) })
    forScripts = [own] + selectors.flatMap(\.forScripts)
    self.channels = channels?.map { GlobPattern(String($0)) }
    channelNames = Set((channels ?? []).map { Array($0.utf8) })
    let count = Int(Command.all.map(\.code).max() ?? 0) + 1
    var codes = [Bool](repeating: false, count: count)
    var uses = [[Command.KeyUse]](repeating: [], count: count)
    for command in Command.all {
      // Any user may authenticate as another.
      codes[Int(command.code)] =
        names.contains(command.name) && names.isSuperset(of: command.accessNames)
        || command.flags.contains(.noAuth)
      uses[Int(command.code)] = command.keyUses
    }
    (self.codes, self.uses) = (codes, uses)
  }

  // MARK: - Checking

  /// Whether the user may run a keyless command, or a `command|subcommand`.
  func allows(command name: String) -> Bool {
    names.contains(name) || selectors.contains { $0.allows(command: name) }
  }

  /// Whether the user may subscribe to a channel or pattern.
  func allows(channel name: [UInt8], isPattern: Bool) -> Bool {
    allowsItself(channel: name, isPattern: isPattern)
      || selectors.contains { $0.allows(channel: name, isPattern: isPattern) }
  }

  /// Why a request is refused; `nil` when it is not.
  func refusal(of command: Command, _ arguments: borrowing Arguments) -> Refusal? {
    guard var refusal = ownRefusal(of: command, arguments) else { return nil }
    for selector in selectors {
      guard let other = selector.ownRefusal(of: command, arguments) else { return nil }
      // A selector that allows the command has the more precise reason.
      if case .command = refusal { refusal = other }
    }
    return refusal
  }

  private func ownRefusal(of command: Command, _ arguments: borrowing Arguments) -> Refusal? {
    let code = Int(command.code)
    if !codes[code], let refused = refusedName(of: command, arguments) { return .command(refused) }
    if let keys, command.hasKeys {
      var uses = uses[code]
      // The command table lists all that SET may do, but it reads only with GET.
      if command.name == "set", !Self.has("GET", arguments, from: 3) { uses = [.changes] }
      for (index, position) in command.keyPositions(of: arguments).enumerated() {
        let key = [UInt8](copying: arguments[position])
        let use = index < uses.count ? uses[index] : uses.last ?? [.reads, .changes]
        guard keys.contains(where: { $0.uses.isSuperset(of: use) && $0.pattern.matches(key) })
        else {
          return .key(String(decoding: key.prefix(1024), as: UTF8.self))
        }
      }
      if command.looksAtOtherKeys(arguments) { return .sorting }
    }
    if channels != nil, command.group == .pubsub { return refusedChannel(command, arguments) }
    return nil
  }

  /// The name of the forbidden command or subcommand; `nil` if it is allowed.
  private func refusedName(of command: Command, _ arguments: borrowing Arguments) -> String? {
    guard arguments.count > 1 else { return names.contains(command.name) ? nil : command.name }
    let subcommand = String(decoding: arguments.shortened(1, to: 128), as: UTF8.self).lowercased()
    let name = "\(command.name)|\(subcommand)"
    if command.subcommands.isEmpty, !Self.allNames.contains(name) {
      return names.contains(name) ? nil : command.name
    }
    // These only wrap another command, which is checked by itself.
    let isEnvelope = ["cyclades|once", "cyclades|session", "cyclades|all", "cyclades|cluster"]
      .contains(name)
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

  private func refusedChannel(_ command: Command, _ arguments: borrowing Arguments) -> Refusal? {
    let last: Int
    switch command.name {
    case "publish", "spublish": last = 1
    case "subscribe", "ssubscribe", "psubscribe": last = arguments.count - 1
    default: return nil
    }
    for index in 1..<last + 1 {
      let name = [UInt8](copying: arguments[index])
      guard allowsItself(channel: name, isPattern: command.name == "psubscribe") else {
        return .channel(String(decoding: name.prefix(1024), as: UTF8.self))
      }
    }
    return nil
  }

  private func allowsItself(channel name: [UInt8], isPattern: Bool) -> Bool {
    guard let channels else { return true }
    // A pattern can match more than a rule that matches it, so it must equal a rule.
    return isPattern ? channelNames.contains(name) : channels.contains { $0.matches(name) }
  }
}

/// An error in the users file, or in a change of users.
struct AccessError: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }
}

/// The definition of a user, in the canonical form that ACL LIST shows. Passwords are hashed.
struct UserRules: Equatable {
  /// A set of rules about commands, keys and channels. One selector must allow the whole request.
  struct Selector: Equatable {
    private(set) var keys: [String] = []
    private(set) var channels: [String] = []
    /// Begins with `+@all` or `-@all`.
    private(set) var commands = ["-@all"]

    var words: [String] {
      keys + (channels == ["&*"] ? [] : ["resetchannels"]) + channels + commands
    }
  }

  /// Why a rule is invalid, in Redis' words.
  enum Fault: String, Error {
    case syntax = "Syntax error"
    case unknownCommand = "Unknown command or category name in ACL"
    case noSuchPassword = "The password you are trying to remove from the user does not exist"
    case badHash =
      """
      The password hash must be exactly 64 characters and contain only lowercase hexadecimal \
      characters
      """
    case afterAllKeys =
      """
      Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have \
      any effect. Try 'resetkeys' to start with an empty list of patterns
      """
    case afterAllChannels =
      """
      Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not \
      have any effect. Try 'resetchannels' to start with an empty list of channels
      """
  }

  private(set) var isOn = false
  /// Set by `nopass`: any password is accepted.
  private(set) var needsNoPassword = false
  /// Only reported: RESTORE always verifies its payload.
  private var skipsSanitizing = false
  private(set) var passwords: [PasswordHash] = []
  /// The rules outside parentheses.
  private(set) var root = Selector()
  private(set) var selectors: [Selector] = []

  /// A new user, who is off and may do nothing.
  init() {}

  /// A user with all permissions.
  init(password: String?) {
    isOn = true
    passwords = password.map { [PasswordHash(of: Array($0.utf8))] } ?? []
    needsNoPassword = password == nil
    root = .everything
  }

  var flags: [String] {
    [isOn ? "on" : "off"] + (needsNoPassword ? ["nopass"] : [])
      + [skipsSanitizing ? "skip-sanitize-payload" : "sanitize-payload"]
  }

  /// The rules that make a new user this one.
  var words: [String] {
    let others = selectors.map { "(\($0.words.joined(separator: " ")))" }
    return flags + passwords.map { "#\($0.digits)" } + root.words + others
  }

  /// Whether these rules only add permissions to earlier ones.
  func extends(_ old: UserRules) -> Bool {
    func covers(_ new: [String], _ old: [String], all: String) -> Bool {
      new == [all] || old.allSatisfy(new.contains)
    }
    let added = root.commands.dropFirst(old.root.commands.count)
    return selectors.starts(with: old.selectors) && root.commands.starts(with: old.root.commands)
      && added.allSatisfy { $0.hasPrefix("+") } && covers(root.keys, old.root.keys, all: "~*")
      && covers(root.channels, old.root.channels, all: "&*")
  }

  /// Applies one rule, which is bytes because a password need not be UTF-8.
  mutating func apply(_ rule: [UInt8]) throws(Fault) {
    switch rule.first.map({ Unicode.Scalar($0) }) {
    case nil: break
    case ">", "#":
      let hash = try Self.hash(in: rule)
      if !passwords.contains(hash) { passwords.append(hash) }
      needsNoPassword = false
    case "<", "!":
      guard let index = passwords.firstIndex(of: try Self.hash(in: rule)) else {
        throw .noSuchPassword
      }
      passwords.remove(at: index)
    default:
      guard let text = String(validating: rule, as: UTF8.self) else { throw .syntax }
      try apply(keywordOrPermission: text)
    }
  }

  private static func hash(in rule: [UInt8]) throws(Fault) -> PasswordHash {
    if "<>".utf8.contains(rule[0]) { return PasswordHash(of: Array(rule.dropFirst())) }
    guard let hash = PasswordHash(digits: rule.dropFirst()) else { throw .badHash }
    return hash
  }

  private mutating func apply(keywordOrPermission rule: String) throws(Fault) {
    switch rule.lowercased() {
    case "on": isOn = true
    case "off": isOn = false
    case "nopass": (needsNoPassword, passwords) = (true, [])
    case "resetpass": (needsNoPassword, passwords) = (false, [])
    case "reset": self = UserRules()
    case "sanitize-payload": skipsSanitizing = false
    case "skip-sanitize-payload": skipsSanitizing = true
    case "clearselectors": selectors = []
    case _ where rule.hasPrefix("(") && rule.hasSuffix(")"):
      var selector = Selector()
      for word in rule.dropFirst().dropLast().split(separator: " ") {
        try selector.apply(String(word))
      }
      selectors.append(selector)
    default: try root.apply(rule)
    }
  }

  // MARK: - In the cluster map

  /// The rules, one a line.
  var stored: [UInt8] { Array(words.joined(separator: "\n").utf8) }

  /// A rule that only a later build knows turns the user off: skipping it might allow too much.
  init(stored: [UInt8]) {
    do {
      for rule in stored.split(separator: UInt8(ascii: "\n")) { try apply(Array(rule)) }
    } catch {
      self = UserRules()
    }
  }
}

extension UserRules.Selector {
  fileprivate static let everything = Self(keys: ["~*"], channels: ["&*"], commands: ["+@all"])

  fileprivate mutating func apply(_ rule: String) throws(UserRules.Fault) {
    let lowercased = rule.lowercased()
    switch lowercased {
    case "allkeys", "~*", "%rw~*": keys = ["~*"]
    case "resetkeys": keys = []
    case "allchannels", "&*": channels = ["&*"]
    case "resetchannels": channels = []
    case "allcommands", "+@all": commands = ["+@all"]
    case "nocommands", "-@all": commands = ["-@all"]
    // Valkey lists it for every user.
    case "alldbs": break
    default:
      switch rule.first {
      case "~", "%": try addKeys(rule)
      case "&":
        guard channels != ["&*"] else { throw .afterAllChannels }
        if !channels.contains(rule) { channels.append(rule) }
      case "+", "-": try addCommands(lowercased)
      default: throw .syntax
      }
    }
  }

  /// Adds `~pattern` or `%RW~pattern`, merged with an earlier rule for the same pattern.
  private mutating func addKeys(_ rule: String) throws(UserRules.Fault) {
    guard keys != ["~*"] else { throw .afterAllKeys }
    guard var added = Permissions.KeyRule(rule) else { throw .syntax }
    let index = keys.firstIndex { Permissions.KeyRule($0)?.pattern == added.pattern }
    guard let index, let earlier = Permissions.KeyRule(keys[index]) else {
      return keys.append(added.text)
    }
    added.uses.formUnion(earlier.uses)
    keys[index] = added.text
    if added.text == "~*" { keys = ["~*"] }
  }

  /// Adds a rule, and drops the earlier ones that it overrides.
  private mutating func addCommands(_ rule: String) throws(UserRules.Fault) {
    guard Permissions.names(in: rule) != nil else { throw .unknownCommand }
    let name = rule.dropFirst()
    commands.removeAll { $0.dropFirst() == name || $0.dropFirst().hasPrefix("\(name)|") }
    commands.append(rule)
  }
}

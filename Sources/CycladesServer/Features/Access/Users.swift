import CycladesReplication
import CycladesStore

/// An ACL user.
final class User: Sendable {
  let name: String
  let rules: UserRules
  /// `nil` allows everything.
  let permissions: Permissions?

  init(_ name: String, _ rules: UserRules) {
    self.name = name
    self.rules = rules
    permissions = Permissions.make(rules)
  }

  /// Whether logging in as this user proves anything.
  var hasPassword: Bool { !rules.needsNoPassword }

  /// Whether a password is one of the user's; the duration does not reveal which.
  func accepts(_ guess: PasswordHash) -> Bool {
    rules.passwords.reduce(rules.needsNoPassword) { $1.matches(guess) || $0 }
  }
}

extension UserRules {
  /// Parses the rules of a line of the users file, in order.
  fileprivate init(line rules: [Substring]) throws(AccessError) {
    self.init()
    var previous: Substring?
    for rule in rules {
      defer { previous = rule }
      guard rule.first != "#", rule.first != "!" else {
        throw AccessError(
          "a password is written as >password, not as its hash; for a comment, put a space after '#'"
        )
      }
      guard rule.first != "<" else {
        throw AccessError("'<password' is not supported; delete the >password rule instead")
      }
      guard rule != ">" else { throw AccessError("'>' needs a password directly after it") }
      do throws(Fault) {
        try apply(Array(rule.utf8))
      } catch .afterAllKeys, .afterAllChannels {
        // Redundant, and accepted since the first release.
      } catch {
        throw AccessError(Self.explanation(of: rule, isAfterPassword: previous?.first == ">"))
      }
    }
  }

  private static func explanation(of rule: Substring, isAfterPassword: Bool) -> String {
    let name = rule.dropFirst().lowercased()
    switch rule.first {
    case "+", "-": return "unknown \(name.hasPrefix("@") ? "category" : "command") '\(name)'"
    case "%": return "'\(rule)' is not of the form %R~pattern, %W~pattern or %RW~pattern"
    // Error messages quote unknown rules, and must not quote a password.
    case _ where isAfterPassword:
      return
        "the word after the password is not a rule; write a password with spaces as >\"two words\""
    default:
      return
        "'\(rule)' is not a rule; rules look like on, >password, ~keys, &channels or +command, and "
        + "a comment begins with '#'"
    }
  }
}

/// The users of a node: those of a file in Redis' ACL format, or a default user with all
/// permissions.
///
/// ```
/// user default off
/// user app on >secret ~* &* +@all -@dangerous
/// user reports on >other ~report:* +@read
/// ```
///
/// The file is reloaded when it changes; one with errors changes nothing. A user that the cluster
/// map has, because an ACL command changed it, takes precedence until its line is edited.
///
/// Each reactor has its own instance.
final class Users {
  /// The user of connections that give no name.
  static let defaultName = "default"

  /// The users in force. One whose rules stay the same stays the same object.
  private(set) var all: [String: User] = [:]
  /// The users of the file, or the default user if there is none.
  private(set) var configured: [String: UserRules]
  private(set) var edits: FileEdits
  let recordAtStart: FileEdits.Record?
  private var overrides = UserOverrides(StoredUsers())
  private let path: String?
  private let password: String?
  private let passwordFile: String?
  private var version: FileVersion?

  /// - Parameter isSimulated: whether there is no real data folder.
  /// - Throws: `ServerError`, naming the invalid line.
  init(_ configuration: StoreServerConfiguration, isSimulated: Bool) throws {
    path = configuration.usersFile
    password = configuration.password.flatMap { $0.isEmpty ? nil : $0 }
    passwordFile = configuration.passwordFile
    configured = [Self.defaultName: UserRules(password: password)]
    version = path.flatMap(FileVersion.init)
    do {
      if let path { configured = try Self.read(path, password) }
    } catch {
      throw ServerError(.badConfiguration, "users: \(error)")
    }
    do {
      recordAtStart = isSimulated ? nil : try FileEdits.Record.read(in: configuration.directory)
    } catch {
      throw ServerError(.startFailed, "users: \(error)")
    }
    let changedAt = [version, passwordFile.flatMap(FileVersion.init)].compactMap { $0?.changedAt }
    let nanoseconds = changedAt.max() ?? microsecondsSinceEpoch() * 1000
    edits = FileEdits(
      configured, since: recordAtStart, changedAt: UInt64(clamping: nanoseconds / 1_000_000))
    // A node that is started without its files must not take the cluster's password away.
    if !hasFiles { edits.settle(Self.defaultName) }
    update(configured.keys)
  }

  /// Whether the node was given a users file or a password.
  var hasFiles: Bool { path != nil || password != nil }

  /// The user of a new connection; `nil` if it must authenticate.
  var implicitUser: User? {
    all[Self.defaultName].flatMap { $0.rules.isOn && $0.rules.needsNoPassword ? $0 : nil }
  }

  /// The user with this name and password; `nil` if either is wrong or the user is off.
  func authenticate(_ name: String, _ password: RawSpan) -> User? {
    // Hashed first, so that the duration does not reveal which users exist.
    let guess = PasswordHash(of: [UInt8](copying: password))
    guard let user = all[name], user.accepts(guess), user.rules.isOn else { return nil }
    return user
  }

  /// The rules of a user if the cluster map has these overrides; `nil` if there is no such user.
  func rules(of name: String, given overrides: UserOverrides) -> UserRules? {
    guard let override = overrides[name], !edits.supersedes(override, of: name) else {
      return configured[name]
    }
    return override.rules
  }

  /// Whether the default user has other passwords than the files give it.
  var isPasswordOverridden: Bool {
    all[Self.defaultName]?.rules.passwords != configured[Self.defaultName]?.passwords
  }

  /// Puts the users of the cluster map in force.
  ///
  /// - Parameter isCurrent: false while they may be older than those that this node knew before.
  func adopt(_ stored: StoredUsers, isCurrent: Bool) {
    let (old, new) = (overrides, UserOverrides(stored))
    overrides = new
    if isCurrent { edits.note(new) }
    update(Set(old.names).union(new.names).filter { old[$0] != new[$0] })
  }

  /// Reloads the file, and returns whether it has changed.
  ///
  /// - Parameter time: milliseconds since 1970.
  /// - Throws: `AccessError`, once per version of the file unless `isForced`. The previous users
  ///   stay in effect.
  func refresh(at time: UInt64, isForced: Bool) throws(AccessError) -> Bool {
    guard let path else { return false }
    let version = FileVersion(of: path)
    guard version != self.version || isForced else { return false }
    self.version = version
    let new = try Self.read(path, password)
    let changed = Set(configured.keys).union(new.keys).filter { configured[$0] != new[$0] }
    configured = new
    for name in changed { edits.note(new[name], of: name, at: time) }
    update(changed)
    return true
  }

  private func update(_ names: some Sequence<String>) {
    for name in names {
      let rules = rules(of: name, given: overrides)
      if rules != all[name]?.rules { all[name] = rules.map { User(name, $0) } }
    }
  }

  // MARK: - Changing the cluster map

  /// The changes by which an ACL command defines a user, or deletes it if `rules` is `nil`.
  func changes(
    setting name: String, to rules: UserRules?, in overrides: UserOverrides, at time: UInt64
  ) -> [StoredUsers.Change] {
    let line = stagedLine(of: name) ?? edits.line(of: name)
    // Only a user that some node's file has must be hidden.
    let lines = [line, overrides[name]?.stamp?.line ?? line]
    if rules == nil, lines.allSatisfy({ $0 == FileEdits.noLine }) {
      return overrides.changes(removing: name)
    }
    let time = max(time, (edits.pending[name] ?? 0) + 1)
    return overrides.changes(setting: name, to: rules, at: time, line: line)
  }

  /// The digest of the default user that the next start will read, if the password file has been
  /// edited. A command is later than that edit too.
  private func stagedLine(of name: String) -> String? {
    guard name == Self.defaultName, configured[name] == UserRules(password: password),
      let passwordFile, FileVersion(of: passwordFile)?.isRegular == true,
      let text = try? TextFile.read(passwordFile, kind: "password file")
    else { return nil }
    return UserOverrides.Stamp.digest(of: UserRules(password: String(TextFile.lines(of: text)[0])))
  }

  /// The users whose lines were edited after their overrides, and the changes that store the lines.
  func supersededOverrides() -> (names: [String], changes: [StoredUsers.Change]) {
    let later = edits.pending.sorted { $0.key < $1.key }.filter { name, _ in
      overrides[name].map { edits.supersedes($0, of: name) } ?? false
    }
    let changes = later.flatMap { name, time in
      overrides.changes(setting: name, to: configured[name], at: time, line: edits.line(of: name))
    }
    return (later.map(\.key), changes)
  }

  /// The cluster map reflects all edits.
  func settleEdits() {
    for name in edits.pending.keys { edits.settle(name) }
    edits.note(overrides)
  }

  // MARK: - Parsing

  private static func read(_ path: String, _ password: String?) throws(AccessError) -> [String:
    UserRules]
  {
    let text: String
    do {
      text = try TextFile.read(path, kind: "users file")
    } catch {
      throw AccessError(error.description)
    }
    var users: [String: UserRules] = [:]
    var lookalike: (name: String, line: Int)?
    for (index, text) in TextFile.lines(of: text).enumerated() {
      do throws(AccessError) {
        guard let line = try UserLine(text) else { continue }
        let name = line.name
        guard users[name] == nil else { throw AccessError("user '\(name)' is defined twice") }
        users[name] = try UserRules(line: line.rules)
        if name.lowercased() == defaultName { lookalike = (name, index + 1) }
      } catch {
        throw AccessError("\(path), line \(index + 1): \(error)")
      }
    }
    if users[defaultName] == nil {
      // Otherwise 'user Default off' would leave the default user on.
      if let lookalike {
        throw AccessError(
          "\(path), line \(lookalike.line): user names are case-sensitive, so '\(lookalike.name)' is not "
            + "the default user. Write 'default', or add a line for 'default'")
      }
      guard let password else {
        throw AccessError(
          "\(path) does not define the default user: add 'user default off', or set a password"
        )
      }
      users[defaultName] = UserRules(password: password)
    }
    return users
  }
}

import CycladesReplication
import CycladesStore
import FoundationEssentials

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
/// map has, because an ACL command changed it, takes precedence over the file's.
///
/// Each reactor has its own instance.
final class Users {
  /// The user of connections that give no name.
  static let defaultName = "default"

  /// The users in force. One whose rules stay the same stays the same object.
  private(set) var all: [String: User] = [:]
  /// The users of the file, or the default user if there is none.
  private(set) var configured: [String: UserRules]
  private var stored = StoredUsers()
  private let path: String?
  private let password: String?
  private var version: Version?

  /// - Throws: `ServerError`, naming the invalid line.
  init(_ configuration: StoreServerConfiguration) throws {
    path = configuration.usersFile
    password = configuration.password.flatMap { $0.isEmpty ? nil : $0 }
    configured = [Self.defaultName: UserRules(password: password)]
    if let path {
      version = Self.version(of: path)
      do {
        configured = try Self.read(path, password)
      } catch {
        throw ServerError(.badConfiguration, "users: \(error)")
      }
    }
    update(configured.keys)
  }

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

  /// The rules of a user if the cluster map has these users; `nil` if there is no such user.
  func rules(of name: String, given stored: StoredUsers) -> UserRules? {
    guard let definition = stored.definitions[Array(name.utf8)] else { return configured[name] }
    return definition.isEmpty ? nil : UserRules(stored: definition)
  }

  /// Whether the cluster map overrides what the file says of a user.
  func isOverridden(_ name: String) -> Bool { stored.definitions[Array(name.utf8)] != nil }

  /// Puts the users of the cluster map in force.
  func adopt(_ new: StoredUsers) {
    let changed = Set(stored.definitions.keys).union(new.definitions.keys)
      .filter { stored.definitions[$0] != new.definitions[$0] }
    stored = new
    update(changed.map { String(decoding: $0, as: UTF8.self) })
  }

  /// Reloads the file, and returns the names whose lines have changed; `nil` if the file has not.
  ///
  /// - Throws: `AccessError`, once per version of the file unless `isForced`. The previous users
  ///   stay in effect.
  func refresh(isForced: Bool = false) throws(AccessError) -> [String]? {
    guard let path else { return nil }
    let version = Self.version(of: path)
    guard version != self.version || isForced else { return nil }
    self.version = version
    let new = try Self.read(path, password)
    let changed = Set(configured.keys).union(new.keys).filter { configured[$0] != new[$0] }
    configured = new
    update(changed)
    return changed.sorted()
  }

  private func update(_ names: some Sequence<String>) {
    for name in names {
      let rules = rules(of: name, given: stored)
      if rules != all[name]?.rules { all[name] = rules.map { User(name, $0) } }
    }
  }

  /// Identifies a version of the file. The modification time alone is too coarse.
  private struct Version: Equatable {
    var file: UInt64?
    var byteCount: UInt64?
    var date: Date?
  }

  private static func version(of path: String) -> Version? {
    guard let found = try? FileManager.default.attributesOfItem(atPath: path) else { return nil }
    return Version(
      file: found[.systemFileNumber] as? UInt64,
      byteCount: found[.size] as? UInt64, date: found[.modificationDate] as? Date)
  }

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

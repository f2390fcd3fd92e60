import CycladesStore
import FoundationEssentials

/// An ACL user.
final class User: Sendable {
  let name: String
  /// Set by `nopass`: any password is accepted. `isOn` is set by `on` and `off`.
  let needsNoPassword: Bool
  let isOn: Bool
  /// `nil` allows everything.
  let permissions: Permissions?
  /// The rules as they were given, without the passwords.
  let rules: String
  private let passwords: [Password]

  /// A user with all rights.
  init(_ name: String, _ password: Password?) {
    self.name = name
    needsNoPassword = password == nil
    isOn = true
    permissions = nil
    rules = "on \(password == nil ? "nopass " : "")~* &* +@all"
    passwords = password.map { [$0] } ?? []
  }

  /// Parses `on`, `off`, `nopass`, `>password` and the rules of `Permissions`, in order.
  init(_ name: String, rules: [Substring]) throws(AccessError) {
    var (isOn, needsNoPassword, passwords, others) = (false, false, [Password](), [Substring]())
    var previous: Substring?
    for rule in rules {
      defer { previous = rule }
      switch rule.lowercased() {
      case "on": isOn = true
      case "off": isOn = false
      case "nopass": (needsNoPassword, passwords) = (true, [])
      case "resetpass": (needsNoPassword, passwords) = (false, [])
      case "reset": (isOn, needsNoPassword, passwords, others) = (false, false, [], [])
      case "sanitize-payload", "skip-sanitize-payload": break
      default:
        guard rule.first != "#", rule.first != "!" else {
          throw AccessError(
            "a password is written as >password, not as its hash; for a comment, put a space after '#'"
          )
        }
        // Error messages quote unknown rules, and must not quote a password.
        guard Permissions.isRule(rule) || rule.first == ">" || previous?.first != ">" else {
          throw AccessError(
            "the word after the password is not a rule; write a password with spaces as >\"two words\""
          )
        }
        guard rule.first != "<" else {
          throw AccessError("'<password' is not supported; delete the >password rule instead")
        }
        guard rule != ">" else { throw AccessError("'>' needs a password directly after it") }
        if rule.first == ">", let password = Password(String(rule.dropFirst())) {
          passwords.append(password)
          needsNoPassword = false
        } else {
          others.append(rule)
        }
      }
    }
    self.name = name
    (self.isOn, self.needsNoPassword, self.passwords) = (isOn, needsNoPassword, passwords)
    permissions = try Permissions.parse(others)
    self.rules = ([isOn ? "on" : "off"] + (needsNoPassword ? ["nopass"] : []) + others)
      .joined(separator: " ")
  }

  /// Whether two definitions of a user are equal.
  func isSame(as other: User) -> Bool {
    name == other.name && rules == other.rules && passwords == other.passwords
  }

  /// Whether a password is one of the user's; the duration does not reveal which.
  func accepts(_ guess: RawSpan) -> Bool {
    passwords.reduce(needsNoPassword) { $1.matches(guess) || $0 }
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
/// The file is reloaded when it changes, and `AccessControl` disconnects the clients of users that
/// were removed or changed. A file with errors changes nothing.
///
/// Each reactor has its own instance.
final class Users {
  /// The user of connections that give no name.
  static let defaultName = "default"

  private let path: String?
  private let password: Password?
  private(set) var all: [String: User]
  private var version: Version?

  /// - Throws: ``ServerError``, naming the invalid line.
  init(_ configuration: StoreServerConfiguration) throws {
    path = configuration.usersFile
    password = Password(configuration.password)
    all = [Self.defaultName: User(Self.defaultName, password)]
    guard let path else { return }
    version = Self.version(of: path)
    do {
      all = try Self.read(path, password)
    } catch {
      throw ServerError(.badConfiguration, "users: \(error)")
    }
  }

  /// The user of a new connection; `nil` if it must authenticate.
  var implicitUser: User? {
    all[Self.defaultName].flatMap { $0.isOn && $0.needsNoPassword ? $0 : nil }
  }

  /// The user with this name and password; `nil` if either is wrong or the user is off.
  func authenticate(_ name: String, _ password: RawSpan) -> User? {
    guard let user = all[name], user.accepts(password), user.isOn else { return nil }
    return user
  }

  /// Whether a user is still current: its line in the file has not changed.
  func isCurrent(_ user: User) -> Bool { all[user.name] === user }

  /// Reloads the file if it has changed; false if it has not.
  ///
  /// - Throws: `AccessError`, once per version of the file. The previous users stay in effect.
  func refresh() throws(AccessError) -> Bool {
    guard let path else { return false }
    let version = Self.version(of: path)
    guard version != self.version else { return false }
    self.version = version
    all = try Self.read(path, password).mapValues { user in
      all[user.name].flatMap { $0.isSame(as: user) ? $0 : nil } ?? user
    }
    return true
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

  private static func read(_ path: String, _ password: Password?) throws(AccessError) -> [String:
    User]
  {
    let text: String
    do {
      text = try TextFile.read(path, kind: "users file")
    } catch {
      throw AccessError(error.description)
    }
    var users: [String: User] = [:]
    var lookalike: (name: String, line: Int)?
    for (index, text) in TextFile.lines(of: text).enumerated() {
      do throws(AccessError) {
        guard let line = try UserLine(text) else { continue }
        let name = line.name
        guard users[name] == nil else { throw AccessError("user '\(name)' is defined twice") }
        users[name] = try User(name, rules: line.rules)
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
      users[defaultName] = User(defaultName, password)
    }
    return users
  }
}

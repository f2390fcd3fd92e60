import CycladesStore

/// The users of the cluster map, each of which overrides the files' user of that name.
///
/// Each has a ``Stamp``, in a form that nodes of release 0.5.0 ignore. A definition begins with the
/// rules `#STAMP` and `reset`. A deleted user has an empty definition, and so does a second entry
/// whose name is a NUL, the stamp and the user's name.
struct UserOverrides {
  /// Places an override among the edits of the files.
  struct Stamp: Equatable {
    /// Milliseconds since 1970.
    let time: UInt64
    /// The ``digest(of:)`` of what the files said of the user at the node that made the override.
    let line: String

    /// The length of a password's hash, for which the stamp passes.
    fileprivate static let digitCount = 64

    var digits: String {
      let time = String(time, radix: 16)
      return String(repeating: "0", count: 16 - time.count) + time + line
    }

    /// Identifies the rules of a line, or that there is none.
    static func digest(of rules: UserRules?) -> String {
      String(PasswordHash(of: rules?.stored ?? []).digits.prefix(digitCount - 16))
    }
  }

  struct Override: Equatable {
    fileprivate let definition: [UInt8]
    /// `nil` if a node of release 0.5.0 made the override.
    fileprivate(set) var stamp: Stamp?

    /// `nil` for a deleted user.
    var rules: UserRules? { definition.isEmpty ? nil : UserRules(stored: definition) }
  }

  private var overrides: [[UInt8]: Override] = [:]
  /// The names of the entries that hold the stamps of deleted users.
  private var stampEntries: [[UInt8]: [UInt8]] = [:]

  init(_ stored: StoredUsers) {
    for (name, definition) in stored.definitions {
      if name.first == 0 {
        stampEntries[Array(name.dropFirst(1 + Stamp.digitCount))] = name
      } else {
        let stamp = definition.first == UInt8(ascii: "#") ? Stamp(after: definition) : nil
        overrides[name] = Override(definition: definition, stamp: stamp)
      }
    }
    for (name, entry) in stampEntries where overrides[name]?.definition.isEmpty == true {
      overrides[name]?.stamp = Stamp(after: entry)
    }
  }

  var names: [String] { overrides.keys.map { String(decoding: $0, as: UTF8.self) } }

  subscript(name: String) -> Override? { overrides[Array(name.utf8)] }

  /// The changes of the map that define a user, or delete it if `rules` is `nil`. The stamp's time
  /// exceeds that of the previous override, whatever the clocks say.
  func changes(setting name: String, to rules: UserRules?, at time: UInt64, line: String)
    -> [StoredUsers.Change]
  {
    let stamp = Stamp(time: max(time, (self[name]?.stamp?.time ?? 0) &+ 1), line: line).digits
    guard let rules else {
      let entry = [0] + Array(stamp.utf8) + Array(name.utf8)
      return changes(of: name, to: []) + [StoredUsers.Change(name: entry, old: nil, new: [])]
    }
    return changes(of: name, to: Array("#\(stamp)\nreset\n".utf8) + rules.stored)
  }

  /// The changes of the map that leave a user to the files.
  func changes(removing name: String) -> [StoredUsers.Change] { changes(of: name, to: nil) }

  private func changes(of name: String, to definition: [UInt8]?) -> [StoredUsers.Change] {
    let key = Array(name.utf8)
    let change = StoredUsers.Change(name: key, old: overrides[key]?.definition, new: definition)
    guard let entry = stampEntries[key] else { return [change] }
    return [change, StoredUsers.Change(name: entry, old: [], new: nil)]
  }
}

extension UserOverrides.Stamp {
  /// Parses the digits that follow the first byte.
  fileprivate init?(after bytes: [UInt8]) {
    guard let digits = PasswordHash(digits: bytes.dropFirst().prefix(Self.digitCount))?.digits,
      let time = UInt64(digits.prefix(16), radix: 16)
    else { return nil }
    self.init(time: time, line: String(digits.dropFirst(16)))
  }
}

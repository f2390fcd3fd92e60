/// The users that ACL commands have defined, changed or deleted, as the cluster map holds them.
///
/// The map does not interpret a definition. A server computes the new one from the old, and submits
/// both as a compare-and-swap, so the result does not depend on the commands that a build knows.
package struct StoredUsers: Sendable, Equatable {
  /// A compare-and-swap of one user's definition; `nil` stands for none.
  package struct Change: Sendable {
    var name: [UInt8]
    var old: [UInt8]?
    var new: [UInt8]?

    package init(name: [UInt8], old: [UInt8]?, new: [UInt8]?) {
      (self.name, self.old, self.new) = (name, old, new)
    }
  }

  /// The definitions by user name.
  package private(set) var definitions: [[UInt8]: [UInt8]] = [:]
  /// How many changes led to these definitions.
  package private(set) var revision: UInt64 = 0

  package static let countMax = 1000
  /// The limit of all names and definitions together.
  package static let byteCountMax = 1 << 20
  /// The reply of the map to a change whose old definition is outdated.
  package static let conflictReply = Array("-ERR \(conflict)\r\n".utf8)
  private static let conflict = "a user was changed concurrently"

  package init() {}

  /// The command of the cluster map that makes all of the changes or none.
  package static func command(for changes: [Change]) -> [UInt8] {
    let words = changes.flatMap { [word($0.name), word($0.old), word($0.new)] }
    return Array((["users"] + words).joined(separator: " ").utf8)
  }

  /// Applies the words that follow `users` in a command.
  mutating func apply(_ words: ArraySlice<Substring>) throws(StoreError) {
    guard words.count % 3 == 0 else { throw Self.malformed }
    var changed = definitions
    for index in stride(from: words.startIndex, to: words.endIndex, by: 3) {
      guard let name = try Self.bytes(words[index]) else { throw Self.malformed }
      guard try changed[name] == Self.bytes(words[index + 1]) else {
        throw StoreError(.badPlacement, Self.conflict)
      }
      changed[name] = try Self.bytes(words[index + 2])
    }
    let byteCount = changed.reduce(0) { $0 + $1.key.count + $1.value.count }
    guard changed.count <= Self.countMax, byteCount <= Self.byteCountMax else {
      throw StoreError(
        .badPlacement, "ACL SETUSER stores at most \(Self.countMax) users, with 1 MiB of rules")
    }
    guard changed != definitions else { return }
    definitions = changed
    revision += 1
  }

  // MARK: Snapshots

  static let linePrefix = "users "

  /// The line of a snapshot: the revision, then names and definitions. `nil` before any change.
  var line: String? {
    guard revision > 0 else { return nil }
    let sorted = definitions.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    let words = sorted.flatMap { [Self.word($0.key), Self.word($0.value)] }
    return Self.linePrefix + ([String(revision)] + words).joined(separator: " ")
  }

  init(line: Substring) throws(StoreError) {
    let words = line.split(separator: " ")
    guard words.count % 2 == 0, words.count >= 2, let revision = UInt64(words[1]) else {
      throw Self.malformed
    }
    self.revision = revision
    for index in stride(from: 2, to: words.count, by: 2) {
      guard let name = try Self.bytes(words[index]) else { throw Self.malformed }
      definitions[name] = try Self.bytes(words[index + 1])
    }
  }

  // MARK: Words

  private static var malformed: StoreError {
    StoreError(.badPlacement, "the users of the cluster map do not decode")
  }

  /// `-` for `nil`; otherwise `=` and the bytes, percent-encoded unless they are visible ASCII.
  private static func word(_ bytes: [UInt8]?) -> String {
    guard let bytes else { return "-" }
    var word = [UInt8(ascii: "=")]
    for byte in bytes {
      if (0x21...0x7e).contains(byte), byte != UInt8(ascii: "%") {
        word.append(byte)
      } else {
        word += "%\(String(Int(byte) + 256, radix: 16).dropFirst())".utf8
      }
    }
    return String(decoding: word, as: UTF8.self)
  }

  private static func bytes(_ word: Substring) throws(StoreError) -> [UInt8]? {
    if word == "-" { return nil }
    var rest = Array(word.utf8)[...]
    guard rest.popFirst() == UInt8(ascii: "=") else { throw malformed }
    var bytes: [UInt8] = []
    while let byte = rest.popFirst() {
      guard byte == UInt8(ascii: "%") else {
        bytes.append(byte)
        continue
      }
      guard rest.count >= 2,
        let decoded = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
      else { throw malformed }
      bytes.append(decoded)
      rest.removeFirst(2)
    }
    return bytes
  }
}

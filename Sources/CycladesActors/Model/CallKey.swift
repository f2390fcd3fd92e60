import CycladesState

/// Which errors of a method an idempotency key keeps. After any other, a repeat runs the method again.
public enum KeptErrors: Sendable {
  /// Every error that the method throws.
  case all
  /// The app's `Codable` errors, but not such ones as those of a network library.
  case codable
  /// Only results are kept.
  case never
}

/// The idempotency key of one call to an actor.
///
/// A shard keeps its result among the machine's idempotency keys, under a name that begins with the
/// actor, so that a restore can move it to another shard.
struct CallKey: Sendable {
  /// Unique among the calls of its actor.
  var name: String
  /// In milliseconds of log time.
  var lifetime: UInt64
  var keptErrors = KeptErrors.all
  /// Of the call's arguments. The leader sets it.
  var digest: UInt64?
  /// At the leader, if the method was renamed: this key under each of its names, sorted. Releases differ
  /// in which of them they use.
  private(set) var aliases: [String] = []

  init(name: String, lifetime: UInt64, keptErrors: KeptErrors = .all) {
    self.name = name
    self.lifetime = lifetime
    self.keptErrors = keptErrors
  }

  /// In the lifetime, from cluster version 9 on: a digest follows.
  fileprivate static let digestFlag: UInt64 = 1 << 63

  var byteCount: Int { 20 + name.utf8.count }

  /// - Parameter renames: By each name of a renamed method, all its names.
  mutating func findAliases(in renames: [String: [String]]) {
    guard let last = name.utf8.firstIndex(of: UInt8(ascii: ")")) else { return }
    let rest = String(decoding: name.utf8[last...].dropFirst(), as: UTF8.self)
    aliases = renames[String(decoding: name.utf8[...last], as: UTF8.self)]?.map { $0 + rest } ?? []
  }

  func keeps(_ result: CallResult) -> Bool {
    switch result {
    case .value: true
    case .thrown: keptErrors != .never
    case .failure(let code, _, _): code == .threw && keptErrors == .all
    }
  }

  /// The names of `IdempotencyKey` begin with other letters.
  func storedName(for actor: ActorAddress, alias: String? = nil) -> String {
    let path = actor.path.text
    return "a\(path.utf8.count):\(path)\(alias ?? name)"
  }

  /// What the stored names of all keys of an actor begin with.
  static func storedPrefix(of actor: ActorAddress) -> String {
    CallKey(name: "", lifetime: 0).storedName(for: actor)
  }

  static func isStoredName(_ name: String) -> Bool { name.utf8.first == UInt8(ascii: "a") }

  /// `nil` for another kind of key.
  static func actor(ofStoredName name: String) -> ActorAddress? {
    let digits = name.utf8.dropFirst().prefix { $0 != UInt8(ascii: ":") }
    guard isStoredName(name),
      let count = UInt16(String(decoding: digits, as: UTF8.self))
    else { return nil }
    let path = name.utf8.dropFirst(digits.count + 2).prefix(Int(count))
    return ActorAddress(path: ExactString(String(decoding: path, as: UTF8.self)))
  }

  func append(to output: inout Reply) {
    output.append(field: name)
    output.append(littleEndian: digest == nil ? lifetime : lifetime | Self.digestFlag)
    if let digest { output.append(littleEndian: digest) }
  }
}

extension CallKey {
  init(from input: inout ByteReader) throws {
    let name = try input.text()
    let lifetime: UInt64 = try input.number()
    self.init(name: name, lifetime: min(lifetime & ~Self.digestFlag, 1 << 62))
    if lifetime & Self.digestFlag != 0 { digest = try input.number(UInt64.self) }
  }
}

import CycladesState

/// The idempotency key of one call to an actor.
///
/// A shard keeps its result among the machine's idempotency keys, under a name that begins with the
/// actor, so that a restore can move it to another shard.
struct CallKey: Sendable {
  /// Unique among the calls of its actor.
  var name: String
  /// In milliseconds of log time.
  var lifetime: UInt64

  var byteCount: Int { 12 + name.utf8.count }

  /// The names of `IdempotencyKey` begin with other letters.
  func storedName(for actor: ActorAddress) -> String {
    let path = actor.path.text
    return "a\(path.utf8.count):\(path)\(name)"
  }

  /// `nil` for another kind of key.
  static func actor(ofStoredName name: String) -> ActorAddress? {
    let digits = name.utf8.dropFirst().prefix { $0 != UInt8(ascii: ":") }
    guard name.utf8.first == UInt8(ascii: "a"),
      let count = UInt16(String(decoding: digits, as: UTF8.self))
    else { return nil }
    let path = name.utf8.dropFirst(digits.count + 2).prefix(Int(count))
    return ActorAddress(path: ExactString(String(decoding: path, as: UTF8.self)))
  }

  func append(to output: inout Reply) {
    output.append(field: name)
    output.append(littleEndian: lifetime)
  }
}

extension CallKey {
  init(from input: inout ByteReader) throws {
    try self.init(name: input.text(), lifetime: min(input.number(), 1 << 62))
  }
}

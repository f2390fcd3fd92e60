import CycladesState

/// The identity of a durable actor: the name of its type, and its key.
public struct ActorAddress: Hashable, Sendable, CustomStringConvertible {
  /// See ``DurableActor/typeName``.
  public let type: String
  /// Keys are equal if their UTF-8 bytes are.
  public let key: String

  init(type: String, key: String) {
    self.type = type
    self.key = key
  }

  /// Compares the bytes of the keys.
  public static func == (a: Self, b: Self) -> Bool {
    a.type == b.type && ExactString(a.key) == ExactString(b.key)
  }

  /// As in `Cart("alice")`.
  public var description: String {
    isShard ? "shard \(key)" : "\(type)(\(String(key.prefix(128)).debugDescription))"
  }

  /// The recipient of a `SetAsideRequest`.
  static func shard(_ shard: Int) -> ActorAddress { ActorAddress(type: "", key: "\(shard)") }
  var isShard: Bool { type.isEmpty }

  /// As one stored name. The name of a type has no slash.
  var path: ExactString { ExactString("\(type)/\(key)") }

  init(path: ExactString) {
    let bytes = path.text.utf8
    let type = bytes.prefix { $0 != UInt8(ascii: "/") }
    self.type = String(decoding: type, as: UTF8.self)
    key = String(decoding: bytes.dropFirst(type.count + 1), as: UTF8.self)
  }

  var name: SmallBytes { SmallBytes(Reply.bytes(append)) }

  func append(to output: inout Reply) {
    output.append(field: type)
    output.append(field: key)
  }

  init(from input: inout ByteReader) throws { (type, key) = (try input.text(), try input.text()) }
}

/// A method and its encoded arguments.
struct Invocation: Codable, Sendable {
  /// With its labels, as in `add(_:count:)`.
  var method: String
  var arguments: [SmallBytes] = []

  /// What `ActorCluster.delete` calls.
  static let deletion = Invocation(method: "delete")
  static let deletionWithMessages = Invocation(method: "delete with messages")

  var isDeletion: Bool { method == Self.deletion.method || discardsMessages }
  var discardsMessages: Bool { method == Self.deletionWithMessages.method }
  var byteCount: Int { arguments.reduce(method.utf8.count) { $0 + $1.count } }

  func append(to output: inout Reply) {
    output.append(field: method)
    output.append(list: arguments) { $1.append(field: $0) }
  }
}

extension Invocation {
  init(from input: inout ByteReader) throws {
    method = try input.text()
    for _ in try input.listIndices() { arguments.append(try input.smallField()) }
  }
}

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

  /// The recipient of a `SetAsideRequest` or a `Delivery`.
  static func shard(_ shard: Int) -> ActorAddress { ActorAddress(type: "", key: "\(shard)") }
  var isShard: Bool { type.isEmpty }

  /// As one stored name. The name of a type has no slash.
  var path: ExactString { ExactString(type + "/" + key) }

  init(path: ExactString) {
    let bytes = path.text.utf8
    let type = bytes.prefix { $0 != UInt8(ascii: "/") }
    self.type = String(decoding: type, as: UTF8.self)
    key = String(decoding: bytes.dropFirst(type.count + 1), as: UTF8.self)
  }

  /// From its encoding, which must be whole.
  init(name: RawSpan) {
    var input = ByteReader(name)
    try! self.init(from: &input)
  }

  func append(to output: inout Reply) {
    output.append(field: type)
    output.append(field: key)
  }

  init(from input: inout ByteReader) throws { (type, key) = (try input.text(), try input.text()) }
}

import CycladesPaxos
import CycladesState

/// A method and its encoded arguments.
struct Invocation: Codable, Sendable {
  /// With its labels, as in `add(_:count:)`.
  var method: String
  var arguments = Arguments()

  /// What `ActorCluster.delete` calls.
  static let deletion = Invocation(method: "delete")
  static let deletionWithMessages = Invocation(method: "delete with messages")

  /// Begins the name of a method that must change nothing, as the calls of a watch.
  static let readOnlyPrefix = "#read "

  var byteCount: Int { method.utf8.count + arguments.bytes.count - 4 * arguments.count }
  var encodedByteCount: Int { 8 + method.utf8.count + arguments.bytes.count }

  /// The same call under an earlier name; `nil` if that lacks a parameter for which it has a value.
  func renamed(to name: String) -> Invocation? {
    let (all, arity) = (Array(arguments), name.utf8.count { $0 == UInt8(ascii: ":") })
    let none = SmallBytes([Format.Tag.null.rawValue])
    guard all.dropFirst(arity).allSatisfy({ $0.elementsEqual(none) }) else { return nil }
    return Invocation(method: name, arguments: Arguments(Array(all.prefix(arity))))
  }

  func append(to output: inout Reply) {
    output.append(field: method)
    output.append(littleEndian: UInt32(arguments.count))
    arguments.bytes.withBytes { output.append($0) }
  }
}

extension Invocation {
  init(from input: inout ByteReader) throws {
    method = try input.text()
    let count = try input.listIndices().count
    arguments = Arguments(count: count, bytes: SmallBytes(copying: try input.fields(count)))
  }
}

/// Encoded values, each after its size, so that a few small ones need no allocation.
struct Arguments: Sendable, Sequence {
  private(set) var count = 0
  private(set) var bytes = SmallBytes.empty

  mutating func append(_ argument: SmallBytes) {
    count += 1
    bytes.append(field: argument)
  }

  /// Without trailing `nil`s, which a release with an added parameter passes.
  var digest: UInt64 {
    let none = SmallBytes([Format.Tag.null.rawValue])
    var end = 0
    var offset = 0
    for argument in self {
      offset += 4 + argument.count
      if !argument.elementsEqual(none) { end = offset }
    }
    return bytes.withBytes {
      WireHeader.checksum(ofBody: $0.extracting(first: end), cluster: 0).low
    }
  }

  func makeIterator() -> Iterator { Iterator(bytes: bytes) }

  struct Iterator: IteratorProtocol {
    fileprivate let bytes: SmallBytes
    fileprivate var offset = 0

    mutating func next() -> SmallBytes? {
      let start = offset + 4
      let size = bytes.withBytes { $0.littleEndianInteger(at: start - 4, as: UInt32.self) }
      guard let size else { return nil }
      offset = start + Int(size)
      return bytes[start..<offset]
    }
  }
}

extension Arguments: Codable {
  init(_ values: [SmallBytes]) {
    self.init()
    for value in values { append(value) }
  }

  init(from decoder: any Decoder) throws {
    self.init(try decoder.singleValueContainer().decode([SmallBytes].self))
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(Array(self))
  }
}

import CycladesOperations
import CycladesState
import FoundationEssentials

/// A value in the encoding of states, with the entries of its durable collections.
struct EncodedValue: BackedUpValue {
  private let bytes: SmallBytes
  private var collections: [[EncodedValue]]

  /// Takes the durable collections that a row leaves out.
  final class Detached {
    fileprivate var path: [String] = []
    fileprivate(set) var collections: [(path: [String], entries: [EncodedValue])] = []

    static let file = "_entries.jsonl"
  }

  /// If set, a string stands for each of its collections.
  var detached: Detached?

  /// Of an encoding, and of the collections that are put into it.
  private static let depthMax = 512

  init(bytes: SmallBytes, collectionCount: Int = 0) {
    self.bytes = bytes
    collections = Array(repeating: [], count: collectionCount)
  }

  mutating func add(_ entry: EncodedValue, at slot: Int, toCollection ordinal: Int) {
    collections[ordinal].append(entry)
  }

  /// False for the bytes of an app's own codec.
  var isWellFormed: Bool {
    var text = JSONText()
    return (try? write(to: &text, depth: 0)) != nil
  }

  /// The names of its fields, or its kind if it is no record. It tells some changes of a type.
  var outline: [String] {
    let tag = bytes.withBytes { $0.littleEndianInteger(as: UInt8.self) }.flatMap(Format.Tag.init)
    guard tag == .record, isWellFormed else {
      return tag == .list || tag == .string ? ["(\(tag!))"] : []
    }
    var names: [String] = []
    try? Self.forEachChild(of: bytes) { name, _ in names.append(name ?? "") }
    return names
  }

  /// Visits the fields of a well-formed record, the items of a list, or else the value without a name.
  static func forEachChild(of value: SmallBytes, _ body: (String?, SmallBytes) throws -> Void)
    throws
  {
    try value.withBytes { bytes in
      var input = ByteReader(bytes)
      let tag = try input.tag()
      guard tag == .list || tag == .record else { return try body(nil, value) }
      for index in 0..<(try input.varint()) {
        let name = tag == .record ? try input.string() : "\(index)"
        var end = input.offset
        bytes.skipValue(at: &end)
        try body(name, SmallBytes(copying: input.readSpan(byteCount: end - input.offset)!))
      }
    }
  }

  /// - Parameter shape: That of the collection of which this is an entry.
  private func write(
    to text: inout JSONText, in shape: CollectionReference.Shape = .list, depth: Int
  ) throws {
    try bytes.withBytes { bytes in
      var input = ByteReader(bytes)
      if shape != .list {
        guard try input.tag() == .list, try input.varint() == 2 else { throw FastDecoder.mismatch }
      }
      if shape == .pairs { try write(&input, to: &text, depth: depth) }
      if shape == .record {
        guard try input.tag() == .string else { throw FastDecoder.mismatch }
        text.beginField(try input.string())
      }
      try write(&input, to: &text, depth: depth)
      guard input.isAtEnd else { throw FastDecoder.mismatch }
    }
  }

  private func write(_ input: inout ByteReader, to text: inout JSONText, depth: Int) throws {
    guard depth < Self.depthMax else { throw FastDecoder.mismatch }
    text.separate()
    var source = input
    let start = text.bytes.count
    let tag = try input.tag()
    switch tag {
    case .null: text.append("null")
    case .false: text.append("false")
    case .true: text.append("true")
    case .unsigned: text.append(String(try input.varint()))
    case .negative: text.append(String(~Int128(try input.varint())))
    case .wideUnsigned: text.append(String(try input.wideVarint()))
    case .wideNegative:
      let bits = try input.wideVarint()
      guard bits > UInt64.max else { return try write(reference: bits, to: &text, depth: depth) }
      text.append(String(~Int128(truncatingIfNeeded: bits)))
    case .double:
      let number = Double(bitPattern: try input.number())
      text.append(number.isFinite ? "\(number)" : "\"\(number)\"")
    case .string: text.append(quoting: try input.string())
    case .bytes: text.append("[\(try input.counted().map { String($0) }.joined(separator: ","))]")
    case .list, .record:
      text.append(tag == .list ? "[" : "{")
      for index in 0..<(try input.varint()) {
        let name = tag == .record ? try input.string() : nil
        if let name { text.beginField(name) }
        detached?.path.append(name ?? "\(index)")
        try write(&input, to: &text, depth: depth + 1)
        detached?.path.removeLast()
      }
      text.append(tag == .list ? "]" : "}")
      // `Codable` gives a `Decimal` as the words of its mantissa, which no job could sum.
      guard text.bytes[start...].starts(with: #"{"length":"#.utf8),
        let record = source.read(byteCount: input.offset - source.offset),
        let number = try? StateCodec<Decimal>.codable().decode(record)
      else { return }
      text.bytes.removeSubrange(start...)
      text.append(number.isNaN ? #""nan""# : number.description)
    }
  }

  /// See `CollectionReference`.
  private func write(reference: UInt128, to text: inout JSONText, depth: Int) throws {
    guard let shape = CollectionReference.Shape(rawValue: Int(reference & 3)),
      reference >> 2 < collections.count
    else { throw FastDecoder.mismatch }
    if let detached {
      let entries = collections[Int(reference >> 2)]
      detached.collections.append((detached.path, entries))
      return text.append(quoting: "\(entries.count) entries in \(Detached.file)")
    }
    text.append(shape == .record ? "{" : "[")
    for entry in collections[Int(reference >> 2)] {
      try entry.write(to: &text, in: shape, depth: depth + 1)
    }
    text.append(shape == .record ? "}" : "]")
  }

  /// Writes it as JSON or, if it is not well-formed, as `{"base64": …}`.
  func write(to text: inout JSONText) {
    text.separate()
    let start = text.bytes.count
    do { try write(to: &text, depth: 0) } catch {
      text.bytes.removeSubrange(start...)
      let data = Data(bytes.withBytes { [UInt8](copying: $0) })
      text.append("{\"base64\":\"\(data.base64EncodedString())\"}")
    }
  }
}

extension ByteReader {
  @_lifetime(self: copy self) fileprivate mutating func tag() throws -> Format.Tag {
    guard let tag = Format.Tag(rawValue: try number()) else { throw FastDecoder.mismatch }
    return tag
  }

  @_lifetime(self: copy self) fileprivate mutating func varint() throws -> UInt64 {
    var value: UInt64 = 0
    for shift in stride(from: 0, to: 64, by: 7) {
      let byte = try number(UInt8.self)
      value |= UInt64(byte & 0x7F) << shift
      if byte < 0x80 { return value }
    }
    throw FastDecoder.mismatch
  }

  @_lifetime(self: copy self) fileprivate mutating func wideVarint() throws -> UInt128 {
    try UInt128(varint()) | UInt128(varint()) << 64
  }

  @_lifetime(self: copy self) fileprivate mutating func counted() throws -> [UInt8] {
    guard let bytes = read(byteCount: Int(clamping: try varint())) else {
      throw FastDecoder.mismatch
    }
    return bytes
  }

  @_lifetime(self: copy self) fileprivate mutating func string() throws -> String {
    guard let string = String(validating: try counted(), as: UTF8.self) else {
      throw FastDecoder.mismatch
    }
    return string
  }
}

extension JSONText {
  mutating func append(_ value: EncodedValue) { value.write(to: &self) }

  mutating func add(_ name: String, _ value: EncodedValue) {
    beginField(name)
    append(value)
  }

  mutating func addCall(_ method: String, _ arguments: [SmallBytes]) {
    add("method", method)
    beginField("arguments")
    append("[")
    for argument in arguments { append(EncodedValue(bytes: argument)) }
    append("]")
  }
}

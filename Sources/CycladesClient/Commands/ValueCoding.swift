import FoundationEssentials

/// A type that is stored as its argument form instead of as JSON.
protocol PlainValue: StoreArgument {
  init?(stored bytes: [UInt8])
}

extension PlainValue where Self: LosslessStringConvertible {
  init?(stored bytes: [UInt8]) {
    guard let text = String(validating: bytes, as: UTF8.self) else { return nil }
    self.init(text)
  }
}

extension String: PlainValue {}
extension Double: PlainValue {}
extension Int: PlainValue {}
extension Int8: PlainValue {}
extension Int16: PlainValue {}
extension Int32: PlainValue {}
extension Int64: PlainValue {}
extension UInt: PlainValue {}
extension UInt8: PlainValue {}
extension UInt16: PlainValue {}
extension UInt32: PlainValue {}
extension UInt64: PlainValue {}

extension [UInt8]: PlainValue {
  init(stored bytes: [UInt8]) { self = bytes }
}

extension Data: PlainValue {
  init(stored bytes: [UInt8]) { self.init(bytes) }
}

extension UUID: PlainValue {
  init?(stored bytes: [UInt8]) { self.init(uuidString: String(decoding: bytes, as: UTF8.self)) }
}

extension Bool: PlainValue {
  init?(stored bytes: [UInt8]) {
    switch String(decoding: bytes, as: UTF8.self) {
    case "1", "true": self = true
    case "0", "false": self = false
    default: return nil
    }
  }
}

/// Converts between stored bytes and Swift values, by the rule that ``StoreJSON`` documents.
enum ValueCoding {
  /// Why stored bytes are not a value of the requested type.
  struct Mismatch: Error {
    let reason: String
  }

  static let encoder = {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    return encoder
  }()

  private static let decoder = JSONDecoder()

  static func decode<Value: Decodable>(_ bytes: [UInt8], as _: Value.Type) throws(Mismatch) -> Value
  {
    // The commonest types are spared the casts, which cost more than the decoding.
    if Value.self == String.self, let text = String(stored: bytes) { return text as! Value }
    if Value.self == Int.self, let number = Int(stored: bytes) { return number as! Value }
    if let plain = Value.self as? any PlainValue.Type {
      guard let value = plain.init(stored: bytes) as? Value else {
        throw Mismatch(reason: "it is \(quoted(bytes))")
      }
      return value
    }
    do {
      return try decoder.decode(Value.self, from: Data(bytes))
    } catch {
      throw Mismatch(reason: explain(error))
    }
  }

  /// Describes a coding error by the field that caused it.
  static func explain(_ error: any Error) -> String {
    switch error {
    case DecodingError.keyNotFound(let key, let context):
      "\(field(context.codingPath + [key])) is missing"
    case DecodingError.valueNotFound(_, let context):
      "\(field(context.codingPath)) is null"
    case DecodingError.typeMismatch(let type, let context):
      "\(field(context.codingPath)) is not of type \(type)"
    case DecodingError.dataCorrupted(let context):
      "\(field(context.codingPath)) is invalid (\(context.debugDescription))"
    case EncodingError.invalidValue(_, let context):
      "\(field(context.codingPath)) is invalid (\(context.debugDescription))"
    default: "\(error)"
    }
  }

  private static func field(_ path: [any CodingKey]) -> String {
    guard !path.isEmpty else { return "the value" }
    let steps = path.map { key in key.intValue.map { "[\($0)]" } ?? ".\(key.stringValue)" }.joined()
    return "field \(quoted(steps.drop { $0 == "." }))"
  }
}

import FoundationEssentials

/// A `Codable` value as an argument of any command.
///
/// ```swift
/// try await client.xadd("orders", fields: ["order": StoreJSON(order)])
/// ```
///
/// The value is encoded by `JSONEncoder`, with sorted keys. A value that is an argument by
/// itself (a string, a number, `Bool`, `Data`, `[UInt8]` or `UUID`) is stored as that argument,
/// without quotes. Every `as:` parameter reads by the same rule.
public struct StoreJSON: StoreArgument {
  private var bytes: [UInt8] = []

  /// Encodes a value.
  ///
  /// - Throws: ``StoreClientError`` with code `invalidArgument`, such as for a field that is NaN.
  public init(_ value: some Encodable) throws(StoreClientError) {
    try self.init(value, for: nil)
  }

  init<Value: Encodable>(_ value: Value, for key: (any StoreArgument)?) throws(StoreClientError) {
    if Value.self is any PlainValue.Type, let plain = value as? any PlainValue {
      plain.append(to: &bytes)
      return
    }
    do {
      bytes = Array(try ValueCoding.encoder.encode(value))
    } catch {
      let target = key.map { " for key \(quoted($0))" } ?? ""
      throw StoreClientError(
        .invalidArgument, .notDone,
        "cannot encode the \(Value.self)\(target) as JSON: \(ValueCoding.explain(error)). "
          + "Correct the value, or its encode(to:)")
    }
  }

  /// Appends the encoded value.
  public func append(to bytes: inout [UInt8]) { bytes += self.bytes }
}

/// An argument of a command: a string, bytes, a number in decimal, a `Bool` or a `UUID`. For a
/// `Codable` value, use ``StoreJSON``.
public protocol StoreArgument: Sendable {
  /// Appends the argument's bytes.
  func append(to bytes: inout [UInt8])
}

extension String: StoreArgument {
  /// Appends the string as UTF-8.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: utf8) }
}

extension Substring: StoreArgument {
  /// Appends the string as UTF-8.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: utf8) }
}

extension [UInt8]: StoreArgument {
  /// Appends the bytes.
  public func append(to bytes: inout [UInt8]) { bytes += self }
}

extension StoreArgument where Self: BinaryInteger {
  /// Appends the number in decimal.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: String(self).utf8) }
}

extension Int: StoreArgument {}
extension Int8: StoreArgument {}
extension Int16: StoreArgument {}
extension Int32: StoreArgument {}
extension Int64: StoreArgument {}
extension UInt: StoreArgument {}
extension UInt8: StoreArgument {}
extension UInt16: StoreArgument {}
extension UInt32: StoreArgument {}
extension UInt64: StoreArgument {}

extension Double: StoreArgument {
  /// Appends the number as Swift prints it, which parses back to the same value.
  public func append(to bytes: inout [UInt8]) { bytes.append(contentsOf: String(self).utf8) }
}

extension Bool: StoreArgument {
  /// Appends `1` or `0`.
  public func append(to bytes: inout [UInt8]) { bytes.append(UInt8(ascii: self ? "1" : "0")) }
}

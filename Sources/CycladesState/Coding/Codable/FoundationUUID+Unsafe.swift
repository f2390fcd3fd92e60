/// Encodes Foundation's `UUID` as it does itself, but without `snprintf`, which would take a third of
/// the time of a typical record. The type is known by its name, because this module links no Foundation.
enum FoundationUUID {
  private final class Match: Sendable {
    let isUUID: Bool
    init(_ type: Any.Type) { isUUID = names.contains(String(reflecting: type)) }
  }

  private static let names = ["FoundationEssentials.UUID", "Foundation.UUID"]
  private static let matches = TypeCache()

  @inline(__always) static func isType<Value>(_ type: Value.Type) -> Bool {
    MemoryLayout<Value>.size == 16 && MemoryLayout<Value>.alignment == 1
      && matches.object(for: type) { Match(type) }.isUUID
  }

  static func append(_ uuid: some Any, to output: Stack<UInt8>) {
    func digit(_ value: UInt8) -> UInt8 {
      value + (value < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10)
    }
    output.append(Format.Tag.string.rawValue)
    output.append(varint: 36)
    unsafe withUnsafeBytes(of: uuid) { bytes in
      for index in 0..<16 {
        if index.isMultiple(of: 2), (4...10).contains(index) { output.append(UInt8(ascii: "-")) }
        output.append(digit(unsafe bytes[index] >> 4))
        output.append(digit(unsafe bytes[index] & 15))
      }
    }
  }
}

/// Parses a size as `redis.conf` and `CONFIG SET` write it: bytes, or with the suffix k, m, g
/// (powers of 1000) or kb, mb, gb (powers of 1024). Returns `nil` if it is invalid.
package func parseByteCount(_ text: String) -> Int? {
  let digits = text.prefix { $0.isASCII && $0.isNumber }
  let units: [String: Int] = [
    "": 1, "b": 1, "k": 1000, "kb": 1 << 10, "m": 1_000_000, "mb": 1 << 20,
    "g": 1_000_000_000, "gb": 1 << 30,
  ]
  guard let number = Int(digits), let unit = units[text.dropFirst(digits.count).lowercased()]
  else { return nil }
  let (bytes, isTooLarge) = number.multipliedReportingOverflow(by: unit)
  return isTooLarge ? nil : bytes
}

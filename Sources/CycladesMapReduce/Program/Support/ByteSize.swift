/// Reads a size such as `64MB`, `1.5 GB` or `2GiB`, in any letter case, rounded down to whole
/// bytes.
///
/// As in redis.conf, `k`, `m`, `g` and `t` are powers of 1000, and `kb`, `mb`, `gb` and `tb` powers
/// of 1024.
package func parseByteSize(_ text: String) -> Int? {
  let number = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
  let suffix = text[number.endIndex...].drop(while: \.isWhitespace).lowercased()
  var units: [String: Int128] = ["": 1, "b": 1]
  var decimal: Int128 = 1
  for (index, letter) in ["k", "m", "g", "t"].enumerated() {
    decimal *= 1000
    units[letter] = decimal
    for ending in ["b", "i", "ib"] { units[letter + ending] = 1 << (10 * (index + 1)) }
  }
  let parts = number.split(separator: ".", omittingEmptySubsequences: false)
  // Without a unit, "1.000" has a thousands separator rather than a fraction.
  guard let unit = units[suffix], parts.count <= (unit == 1 ? 1 : 2), number.count <= 24,
    let digits = Int128(parts.joined())
  else { return nil }
  let divisor = parts.dropFirst().joined().reduce(Int128(1)) { divisor, _ in divisor * 10 }
  return Int(exactly: digits * unit / divisor)
}

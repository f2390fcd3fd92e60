extension BigDecimal {
  /// The same as for bytes. Most other text is refused without a copy.
  init?(duration text: RawSpan) {
    guard text.byteCount > 2, text.byteCount < 64 else { return nil }
    let first = text.byte(text.byte(0) == .minus ? 1 : 0)
    guard first == UInt8(ascii: "P") || first.isDigit,
      !text.allSatisfy({ $0 != UInt8(ascii: ":") && $0 != UInt8(ascii: "y") })
        || first == UInt8(ascii: "P") && "WDHMS".utf8.contains(text.byte(text.byteCount - 1))
    else { return nil }
    self.init(duration: text.copied())
  }

  /// The seconds of `HH:MM:SS.F`, of that after `N days ` as pandas writes it, or of ISO 8601's
  /// `P1DT2H3M4.5S`. Months and years have no length. `1:05 PM` counts from midnight.
  init?(duration text: [UInt8]) {
    if text.trimmingPrefix("-".utf8).first == UInt8(ascii: "P") {
      self.init(iso8601: text)
      return
    }
    var words = text.split(separator: .space)[...]
    var days = BigDecimal(0, scale: 0)
    if words.count == 2, let half = ["am", "pm"].firstIndex(of: words[1].text.lowercased()) {
      guard let time = BigDecimal(clock: Array(words[0])), (3600..<46_800).contains(time.double)
      else { return nil }
      self = time + BigDecimal(43_200 * Int128(half - (time.double < 43_200 ? 0 : 1)), scale: 0)
      return
    }
    if words.count > 1 {
      guard words[1].starts(with: "day".utf8), let count = Int32(words[0].text) else { return nil }
      days = BigDecimal(Int128(count) * 86_400, scale: 0)
      words.removeFirst(2)
    }
    let clock = words.first.map { BigDecimal(clock: Array($0.trimmingPrefix("+".utf8))) }
    guard !text.isEmpty, words.count <= 1, let time = clock ?? BigDecimal(0, scale: 0) else {
      return nil
    }
    self = days + time
  }

  private init?(iso8601 text: [UInt8]) {
    let sign: Int128 = text[0] == .minus ? -1 : 1
    var rest = text.dropFirst(sign < 0 ? 2 : 1)
    var units: [Character: Int128] = ["W": 604_800, "D": 86_400]
    guard rest.contains(where: \.isDigit) else { return nil }
    self.init(0, scale: 0)
    while let end = rest.firstIndex(where: \.isUppercase) {
      let letter = Character(Unicode.Scalar(rest[end]))
      if letter == "T", end == rest.startIndex {
        units = ["H": 3600, "M": 60, "S": 1]
      } else {
        guard let unit = units.removeValue(forKey: letter),
          let number = BigDecimal(Array(rest[..<end]))
        else { return nil }
        self = self + number * BigDecimal(sign * unit, scale: 0)
      }
      rest = rest[(end + 1)...]
    }
    guard rest.isEmpty else { return nil }
  }
}

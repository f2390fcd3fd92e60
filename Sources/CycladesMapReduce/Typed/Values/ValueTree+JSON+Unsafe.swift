internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesReplication
internal import CycladesSupport
internal import FoundationEssentials

// MARK: Reading

extension ValueTree {
  /// Adds a value, and returns its root. Nil if the text is not JSON.
  func add(json text: RawSpan) -> Int32? {
    unsafe text.withUnsafeBytes { bytes in
      guard var at = unsafe bytes.baseAddress?.assumingMemoryBound(to: UInt8.self),
        unsafe cyc_json_is_value(at, UInt32(bytes.count))
      else { return nil }
      let root = add()
      unsafe parse(&at, end: at + bytes.count, at: root)
      return root
    }
  }

  /// The text is valid.
  private func parse(_ at: inout UnsafePointer<UInt8>, end: UnsafePointer<UInt8>, at node: Int32) {
    func skipPunctuation() {
      while unsafe at[0].isBlank || at[0] == .comma || at[0] == UInt8(ascii: ":") { unsafe at += 1 }
    }
    skipPunctuation()
    let start = unsafe at
    switch unsafe Unicode.Scalar(at[0]) {
    case "\"":
      self[node].kind = .text
      self[node].bytes = unsafe parseString(&at)
      return
    case "[", "{":
      let isList = unsafe at[0] == UInt8(ascii: "[")
      self[node].kind = isList ? .list : .record
      unsafe at += 1
      skipPunctuation()
      while unsafe at[0] != UInt8(ascii: isList ? "]" : "}") {
        let child = add(to: node)
        if !isList { self[child].name = unsafe parseString(&at) }
        unsafe parse(&at, end: end, at: child)
        skipPunctuation()
      }
      return unsafe at += 1
    default: break
    }
    while unsafe at < end,
      unsafe at[0] > .space && at[0] != .comma && at[0] | 0x20 != UInt8(ascii: "}")
    { unsafe at += 1 }
    let cell = unsafe cyc_cell(bytes: start, length: UInt32(at - start), flags: 0)
    switch unsafe Unicode.Scalar(start[0]) {
    case "n", "N": break
    case "t", "f": set(node, .boolean, bits: unsafe cell.length == 4 ? 1 : 0)
    default:
      let number = unsafe cyc_cell_decimal(cell, .point)
      // Only its text has the sign of zero.
      if number.scale >= 0, unsafe number.mantissa != 0 || start[0] != .minus {
        set(node, .number, bits: Int128(number.mantissa), scale: Int(number.scale))
      } else {
        unsafe set(node, .digits, bytes: RawSpan(_unsafeStart: start, byteCount: at - start))
      }
    }
  }

  private func parseString(_ at: inout UnsafePointer<UInt8>) -> Range<Int32> {
    let start = unsafe at + 1
    var (length, isEscaped) = (0, false)
    while unsafe start[length] != .quote {
      let escapes = unsafe start[length] == UInt8(ascii: "\\")
      isEscaped = isEscaped || escapes
      length += escapes ? 2 : 1
    }
    unsafe at = start + length + 1
    guard isEscaped else { return unsafe store(RawSpan(_unsafeStart: start, byteCount: length)) }
    let text = unsafe cyc_cell(bytes: start, length: UInt32(length), flags: CYC_CELL_ESCAPED)
      .copied(nil)
    return store(text.rawSpan)
  }
}

// MARK: Writing

extension ValueTree {
  /// Writes what `JSON.encode` does for the value, but dates in the Gregorian calendar throughout. With
  /// `printsDurations`, these are HH:MM:SS.
  func writeJSON(
    _ node: Int32, printsDurations: Bool = false, into output: inout some ByteSink & ~Copyable
  ) throws {
    func write(_ text: String) {
      var text = text
      text.withUTF8 { unsafe output.append(RawSpan(_unsafeElements: $0)) }
    }
    let own = self[node]
    switch own.kind {
    case .null: write("null")
    case .boolean: write(own.bits == 0 ? "false" : "true")
    case .number:
      let small = own.scale == 0 ? Int(exactly: own.bits) : nil
      write(small?.description ?? FixedDecimal(mantissa: own.bits, scale: Int(own.scale)).digits)
    case .digits: output.append(bytes(own.bytes))
    case .double, .float, .decimal:
      var text =
        own.kind == .decimal
        ? storedDecimal(node).description
        : own.kind == .float ? Float(own.double).description : own.double.description
      guard text.utf8.last?.isDigit == true else {
        throw MapReduceError(.output, "\(text)\(place(of: node)) is no number in JSON")
      }
      if text.utf8.suffix(2).elementsEqual(".0".utf8) { text.removeLast(2) }
      write(text)
    case .duration where printsDurations: write("\"\(Self.clock(own.bits))\"")
    case .duration:
      write(
        "[\(Int64(truncatingIfNeeded: own.bits >> 64)),\(UInt64(truncatingIfNeeded: own.bits))]")
    case .text: Self.write(string: bytes(own.bytes), into: &output)
    case .binary: write("\"\(Data(bytes(own.bytes).copied()).base64EncodedString())\"")
    case .date: try Self.write(Date(timeIntervalSinceReferenceDate: own.double), into: &output)
    case .list, .record:
      if own.kind == .record { sortMembers(of: node) }
      output.append(UInt8(ascii: own.kind == .list ? "[" : "{"))
      try forEachChild(of: node) { child in
        if child != self[node].first { output.append(.comma) }
        if own.kind == .record {
          Self.write(string: bytes(self[child].name), into: &output)
          output.append(UInt8(ascii: ":"))
        }
        try writeJSON(child, printsDurations: printsDurations, into: &output)
      }
      output.append(UInt8(ascii: own.kind == .list ? "]" : "}"))
    }
  }

  /// The start of a value, for a message.
  func excerpt(of node: Int32) -> String {
    var text: [UInt8] = []
    guard (try? writeJSON(node, printsDurations: true, into: &text)) != nil else {
      return double(node)?.description ?? "a value with NaN"
    }
    return text.count > 60 ? text.prefix(60).text + "..." : text.text
  }

  /// Of members with one name, the last stays.
  private func sortMembers(of node: Int32) {
    var isSorted = true
    forEachChild(of: node) {
      if self[$0].next >= 0, !isName($0, before: self[$0].next) { isSorted = false }
    }
    if isSorted { return }
    var all = children(of: node)
    all.sort { isName($0, before: $1) }
    setChildren(
      of: node,
      to: all.indices.lazy.filter {
        $0 + 1 == all.count || self.isName(all[$0], before: all[$0 + 1])
      }
      .map { all[$0] })
  }

  private static func write(string text: RawSpan, into output: inout some ByteSink & ~Copyable) {
    output.append(.quote)
    if let escaped = text.escapedForJSON(isShort: true) {
      output.append(escaped.rawSpan)
    } else {
      output.append(text)
    }
    output.append(.quote)
  }

  private static func write(_ date: Date, into output: inout some ByteSink & ~Copyable) throws {
    if date.timeIntervalSince1970.isInfinite {
      let text = Array((date < .distantPast ? #""-infinity""# : #""infinity""#).utf8)
      return output.append(text.rawSpan)
    }
    // Foundation's calendar is Julian before 1583, unlike that of the input. Only `distantPast` keeps its text.
    guard (-62_167_219_200..<253_402_300_800).contains(date.timeIntervalSince1970),
      date != .distantPast,
      let time = date.microseconds
    else {
      let text = Array(try JSON.encode(date).utf8)
      return output.append(text.rawSpan)
    }
    let fraction = (Int(time) % 1_000_000 + 1_000_000) % 1_000_000
    var stamp = Timestamp()
    stamp.seconds = Int64((Int(time) - fraction) / 1_000_000)
    stamp.nanoseconds = UInt32(1000 * fraction)
    stamp.precision = UInt8(CYC_DATE_SECOND)
    stamp.decimals = stamp.nanoseconds == 0 ? 0 : 6
    stamp.zone = UInt8(CYC_ZONE_Z)
    stamp.has_t = true
    output.append(.quote)
    unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 64) { room in
      let start = unsafe room.baseAddress.unsafelyUnwrapped
      unsafe output.append(
        RawSpan(_unsafeStart: start, byteCount: Int(cyc_date_write(stamp, start))))
    }
    output.append(.quote)
  }

  private static func clock(_ attoseconds: Int128) -> String {
    let (seconds, rest) = attoseconds.magnitude.quotientAndRemainder(
      dividingBy: 1_000_000_000_000_000_000)
    let fields = [seconds / 3600, seconds / 60 % 60, seconds % 60].map {
      $0 < 10 ? "0\($0)" : "\($0)"
    }
    return (attoseconds < 0 ? "-" : "") + fields.joined(separator: ":")
      + BigDecimal(Int128(rest), scale: 18).trimmed.description.dropFirst()
  }
}

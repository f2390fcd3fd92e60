internal import CCycladesRESP
public import CycladesStateMachine

/// RESP replies. The text of a simple string or an error must not contain CR or LF.
extension Reply {
  /// Appends a simple string, such as `+PONG`.
  public mutating func appendSimple(_ text: StaticString) {
    append(UInt8(ascii: "+"))
    append(text)
    append("\r\n")
  }

  /// Appends `+OK`.
  public mutating func appendOK() { append("+OK\r\n") }

  /// Appends an error; `text` begins with its code, such as `ERR` or `MOVED`.
  public mutating func appendError(_ text: StaticString) {
    append(UInt8(ascii: "-"))
    append(text)
    append("\r\n")
  }

  /// Appends an error; CR and LF in `text` become spaces.
  public mutating func appendError(_ text: String) {
    append(UInt8(ascii: "-"))
    for byte in text.utf8 { append(byte == 13 || byte == 10 ? 32 : byte) }
    append("\r\n")
  }

  /// Appends the error for a protocol violation. The caller must then close the connection.
  public mutating func append(_ violation: ProtocolViolation) {
    appendError("ERR " + violation.description)
  }

  /// Appends an integer.
  public mutating func appendInteger(_ value: Int64) { appendNumber(":", value) }

  /// Appends a bulk string.
  public mutating func appendBulk(_ bytes: RawSpan) {
    if bytes.byteCount + Self.bulkOverhead <= min(256, room) {
      return unsafe appendWritten(atMost: 256) { unsafe Self.writeBulk(bytes, to: $0) }
    }
    appendNumber("$", Int64(bytes.byteCount))
    append(bytes)
    append("\r\n")
  }

  /// More than the framing of a bulk string takes.
  static var bulkOverhead: Int { 32 }

  static func writeBulk(_ bytes: RawSpan, to out: UnsafeMutablePointer<UInt8>) -> Int {
    unsafe bytes.withUnsafeBytes { unsafe cyc_resp_write_bulk(out, $0.baseAddress, $0.count) }
  }

  /// Appends a bulk string.
  public mutating func appendBulk(_ bytes: [UInt8]) { appendBulk(bytes.rawSpan) }

  /// Appends a bulk string.
  public mutating func appendBulk(_ text: String) {
    var text = text
    text.withUTF8 { unsafe appendBulk(UnsafeRawBufferPointer($0).bytes) }
  }

  /// Appends a null: `$-1` in RESP2.
  package mutating func appendNull(_ version: RESPVersion) {
    append(version == .v3 ? "_\r\n" : "$-1\r\n")
  }

  /// Appends a null in place of an array: `*-1` in RESP2.
  package mutating func appendNullArray(_ version: RESPVersion) {
    append(version == .v3 ? "_\r\n" : "*-1\r\n")
  }

  /// Appends the head of an array; its elements follow.
  public mutating func appendArray(_ count: Int) { appendHead("*", count) }

  /// Appends the head of a map; keys and values follow in turn. RESP2: a flat array.
  package mutating func appendMap(_ pairs: Int, _ version: RESPVersion) {
    if version == .v3 {
      appendHead("%", pairs, elementCount: 2 * pairs)
    } else {
      appendArray(pairs * 2)
    }
  }

  /// Appends the head of a set. RESP2: an array.
  package mutating func appendSet(_ count: Int, _ version: RESPVersion) {
    appendHead(version == .v3 ? "~" : "*", count)
  }

  /// Appends the head of a push message. RESP2: an array.
  package mutating func appendPush(_ count: Int, _ version: RESPVersion) {
    appendNumber(version == .v3 ? ">" : "*", Int64(count))
  }

  /// Appends a double. RESP2: a bulk string.
  package mutating func appendDouble(_ value: Double, _ version: RESPVersion) {
    unsafe appendWritten { unsafe cyc_resp_write_double($0, version == .v3, value) }
  }

  /// Appends a double as a bulk string in either protocol version, as ZSCAN returns scores: whole
  /// numbers as integers, others with 17 digits.
  mutating func appendBulkDouble(_ value: Double) {
    if let whole = Int64(exactly: value), whole.magnitude < 1 << 52,
      value != 0 || value.sign == .plus
    {
      appendBulk(String(whole))
    } else {
      appendDouble(value, .v2)
    }
  }

  /// Appends a boolean. RESP2: the integer 0 or 1.
  package mutating func appendBoolean(_ value: Bool, _ version: RESPVersion) {
    if version == .v3 { append(value ? "#t\r\n" : "#f\r\n") } else { appendInteger(value ? 1 : 0) }
  }

  /// Appends verbatim text. RESP2: a bulk string.
  package mutating func appendVerbatim(_ text: String, _ version: RESPVersion) {
    guard version == .v3 else { return appendBulk(text) }
    appendNumber("=", Int64(text.utf8.count) + 4)
    append("txt:")
    append(contentsOf: text.utf8)
    append("\r\n")
  }

  private mutating func appendHead(
    _ mark: Unicode.Scalar, _ count: Int, elementCount: Int? = nil
  ) {
    begin(elements: elementCount ?? count)
    appendNumber(mark, Int64(count))
  }

  private mutating func appendNumber(_ mark: Unicode.Scalar, _ value: Int64) {
    unsafe appendWritten {
      unsafe cyc_resp_write_number($0, CChar(bitPattern: UInt8(ascii: mark)), value)
    }
  }

  /// Appends what a C writer puts into a small buffer on the stack.
  @inline(__always)
  private mutating func appendWritten(
    atMost capacity: Int = CYC_RESP_HEAD_MAX, _ write: (UnsafeMutablePointer<UInt8>) -> Int
  ) {
    unsafe withUnsafeTemporaryAllocation(
      of: UInt8.self, capacity: capacity
    ) { scratch in
      let count = unsafe write(scratch.baseAddress!)
      unsafe append(RawSpan(_unsafeStart: scratch.baseAddress!, byteCount: count))
    }
  }
}

internal import CycladesReplication
internal import CycladesTransport

/// Writes integers and strings of a frame's payload, in order and without names.
struct PayloadWriter {
  private(set) var bytes: [UInt8] = []

  mutating func put(_ value: UInt64) {
    var rest = value
    for _ in 0..<8 {
      bytes.append(UInt8(truncatingIfNeeded: rest))
      rest >>= 8
    }
  }

  mutating func put(_ value: Int) { put(UInt64(bitPattern: Int64(value))) }

  mutating func put(_ text: String) { put(Array(text.utf8)) }

  mutating func put(_ more: [UInt8]) {
    put(more.count)
    bytes += more
  }

  mutating func put(_ address: SocketAddress) { put(address.description) }

  mutating func put(_ counters: [String: Int]) {
    put(counters.sorted { $0.key < $1.key }) {
      $0.put($1.key)
      $0.put($1.value)
    }
  }

  mutating func put<T>(_ values: [T], _ each: (inout PayloadWriter, T) -> Void) {
    put(values.count)
    for value in values { each(&self, value) }
  }
}

private let malformedPayload = MapReduceError(
  .protocolViolation, "received a frame with a malformed payload")

/// Reads what `PayloadWriter` wrote. Every length is checked against the remaining bytes.
extension ByteReader {
  @_lifetime(self: copy self)
  mutating func readUInt64() throws -> UInt64 {
    guard let value = read(UInt64.self) else { throw malformedPayload }
    return value
  }

  /// Reads an integer that must not be negative.
  @_lifetime(self: copy self)
  mutating func readCount() throws -> Int {
    guard let value = Int(exactly: try readUInt64()) else { throw malformedPayload }
    return value
  }

  @_lifetime(self: copy self)
  mutating func readInt() throws -> Int { Int(truncatingIfNeeded: try readUInt64()) }

  @_lifetime(self: copy self)
  mutating func readPort() throws -> UInt16 {
    guard let value = UInt16(exactly: try readUInt64()) else { throw malformedPayload }
    return value
  }

  /// Reads a numeric address. Host names are rejected, so that no DNS lookup happens.
  @_lifetime(self: copy self)
  mutating func readAddress() throws -> SocketAddress {
    let text = try readString()
    guard text.allSatisfy({ $0.isHexDigit || ".:[]%".contains($0) }),
      let address = try? SocketAddress(parsing: text)
    else { throw malformedPayload }
    return address
  }

  @_lifetime(self: copy self)
  mutating func readString() throws -> String {
    guard let text = String(validating: try readBytes(), as: UTF8.self) else {
      throw malformedPayload
    }
    return text
  }

  @_lifetime(self: copy self)
  mutating func readBytes() throws -> [UInt8] {
    let count = try readCount()
    guard let value = read(byteCount: count) else { throw malformedPayload }
    return value
  }

  @_lifetime(self: copy self)
  mutating func readCounters() throws -> [String: Int] {
    Dictionary(try readList { (try $0.readString(), try $0.readInt()) }) { $1 }
  }

  /// Reads a list whose items take at least 8 bytes each.
  @_lifetime(self: copy self)
  mutating func readList<T>(_ each: (inout ByteReader) throws -> T) throws -> [T] {
    let count = try readCount()
    guard count <= remainingCount / 8 else { throw malformedPayload }
    var items: [T] = []
    items.reserveCapacity(count)
    for _ in 0..<count { items.append(try each(&self)) }
    return items
  }
}

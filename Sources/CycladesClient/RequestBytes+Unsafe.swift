import CycladesTransport

/// A buffer that requests are encoded into.
protocol RequestBuffer {
  mutating func append(_ bytes: UnsafeBufferPointer<UInt8>)
}

extension RequestBuffer {
  @inline(__always) mutating func append(span: RawSpan) {
    unsafe span.withUnsafeBytes { unsafe append($0.assumingMemoryBound(to: UInt8.self)) }
  }

  @inline(__always) mutating func append(_ range: Range<Int>, of bytes: [UInt8]) {
    precondition(range.lowerBound >= 0 && range.upperBound <= bytes.count)
    unsafe bytes.withUnsafeBufferPointer { unsafe append(UnsafeBufferPointer(rebasing: $0[range])) }
  }
}

extension [UInt8]: RequestBuffer {
  mutating func append(_ bytes: UnsafeBufferPointer<UInt8>) { unsafe append(contentsOf: bytes) }
}

/// Fills reserved memory, without the checks that each append to an array has.
@safe struct RequestWriter: RequestBuffer {
  private let start: UnsafeMutableRawPointer
  private let capacity: Int
  private(set) var count = 0

  fileprivate init(_ start: UnsafeMutableRawPointer, capacity: Int) {
    unsafe self.start = start
    self.capacity = capacity
  }

  /// Appends what `body` writes, which must not keep the writer.
  @inline(__always)
  static func append(atMost capacity: Int, to bytes: inout [UInt8], _ body: (inout Self) -> Void) {
    let start = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
    defer { unsafe start.deallocate() }
    var writer = unsafe Self(start, capacity: capacity)
    body(&writer)
    unsafe bytes.append(UnsafeBufferPointer(start: start, count: writer.count))
  }

  @inline(__always) private mutating func claim(_ byteCount: Int) -> UnsafeMutableRawPointer {
    precondition(byteCount <= capacity - count, "a request exceeds its reserved size")
    defer { count += byteCount }
    return unsafe start + count
  }

  @inline(__always) mutating func append(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let source = bytes.baseAddress else { return }
    unsafe claim(bytes.count).copyMemory(from: source, byteCount: bytes.count)
  }

  @inline(__always) private mutating func append(byte: Int) {
    unsafe claim(1).storeBytes(of: UInt8(truncatingIfNeeded: byte), as: UInt8.self)
  }

  /// Appends a line with a number below 1,000.
  @inline(__always) mutating func appendLine(_ mark: Unicode.Scalar?, _ number: Int) {
    precondition(number < 1000)
    if let mark { append(byte: Int(mark.value)) }
    if number >= 100 { append(byte: 0x30 + number / 100) }
    if number >= 10 { append(byte: 0x30 + number / 10 % 10) }
    append(byte: 0x30 + number % 10)
    endLine()
  }

  @inline(__always) mutating func endLine() {
    append(byte: 13)
    append(byte: 10)
  }
}

/// The bytes of one command. Most fit inline, and need no allocation.
struct RequestBytes: RequestBuffer, Sendable {
  private var inline = (SIMD64<UInt8>(), SIMD64<UInt8>())
  /// All the bytes, once they do not fit.
  private var spilled: [UInt8]?
  private(set) var count = 0

  @inline(__always) mutating func append(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let source = bytes.baseAddress else { return }
    if count + bytes.count <= MemoryLayout.size(ofValue: inline) {
      unsafe withUnsafeMutablePointer(to: &inline) { [count] in
        unsafe (UnsafeMutableRawPointer($0) + count).copyMemory(
          from: source, byteCount: bytes.count)
      }
    } else {
      unsafe spill(bytes)
    }
    count += bytes.count
  }

  /// Appends a bulk string.
  mutating func append(word: UnsafeBufferPointer<UInt8>) {
    let (start, length) = (count, word.count)
    guard length < 100, start + length + 7 <= MemoryLayout.size(ofValue: inline),
      let source = word.baseAddress
    else { return unsafe RequestEncoding.append(word, to: &self) }
    count += unsafe withUnsafeMutablePointer(to: &inline) {
      var writer = unsafe RequestWriter(UnsafeMutableRawPointer($0) + start, capacity: length + 7)
      writer.appendLine("$", length)
      unsafe writer.append(UnsafeBufferPointer(start: source, count: length))
      writer.endLine()
      return writer.count
    }
  }

  mutating func append(word: [UInt8]) {
    unsafe word.withUnsafeBufferPointer { unsafe append(word: $0) }
  }

  mutating func append(word: consuming String) { word.withUTF8 { unsafe append(word: $0) } }

  private mutating func spill(_ bytes: UnsafeBufferPointer<UInt8>) {
    if spilled == nil {
      var all: [UInt8] = []
      all.reserveCapacity(count + bytes.count + 64)
      withSpan { all.append(span: $0) }
      spilled = all
    }
    unsafe spilled?.append(bytes)
  }

  @inline(__always) func withSpan<Value>(_ body: (RawSpan) -> Value) -> Value {
    if let spilled {
      return unsafe spilled.withUnsafeBytes { body(unsafe RawSpan(_unsafeBytes: $0)) }
    }
    return unsafe withUnsafePointer(to: inline) {
      let start = unsafe UnsafeRawPointer($0)
      return body(unsafe RawSpan(_unsafeStart: start, byteCount: count))
    }
  }

  var array: [UInt8] { spilled ?? withSpan { $0.array } }
}

extension RawSpan {
  @inline(__always) subscript(byte offset: Int) -> UInt8 {
    unsafe unsafeLoad(fromByteOffset: offset, as: UInt8.self)
  }

  /// In an encoded command: where the bytes are of the word whose header is at `offset`.
  func word(at offset: Int) -> Range<Int> {
    var (position, length) = (offset + 1, 0)
    while self[byte: position] != 13 {
      length = length * 10 + Int(self[byte: position] - UInt8(ascii: "0"))
      position += 1
    }
    return position + 2..<position + 2 + length
  }
}

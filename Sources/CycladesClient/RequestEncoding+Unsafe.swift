/// Encodes requests as RESP arrays of bulk strings.
package enum RequestEncoding {
  /// Encodes a whole request.
  package static func request(_ words: [[UInt8]]) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(words.reduce(16) { $0 + $1.count + 16 })
    appendHead(words.count, to: &bytes)
    for word in words { append(word, to: &bytes) }
    return bytes
  }

  static func appendHead(_ count: Int, to bytes: inout some RequestBuffer) {
    unsafe withScratch(appendingTo: &bytes) { unsafe $0.prependLine("*", UInt64(count)) }
  }

  static func append(_ word: [UInt8], to bytes: inout some RequestBuffer) {
    unsafe word.withUnsafeBufferPointer { unsafe append($0, to: &bytes) }
  }

  static func append(_ word: UnsafeBufferPointer<UInt8>, to bytes: inout some RequestBuffer) {
    // Each append to an array has its checks, so a short word is assembled first.
    let isShort = unsafe word.count <= Scratch.capacity - 16
    unsafe withScratch(appendingTo: &bytes) { scratch in
      if isShort {
        unsafe scratch.prepend("\r\n")
        unsafe scratch.prepend(word)
      }
      unsafe scratch.prependLine("$", UInt64(word.count))
    }
    if isShort { return }
    unsafe bytes.append(word)
    unsafe withScratch(appendingTo: &bytes) { unsafe $0.prepend("\r\n") }
  }

  static func append(_ word: String, to bytes: inout some RequestBuffer) {
    var word = word
    word.withUTF8 { unsafe append($0, to: &bytes) }
  }

  static func append(_ number: Int, to bytes: inout some RequestBuffer) {
    guard number >= 0 else { return append(String(number), to: &bytes) }
    unsafe withScratch(appendingTo: &bytes) { unsafe $0.prependBulk(UInt64(number)) }
  }

  /// Appends the array header and `CYCLADES ONCE session sequence floor`, for a command of
  /// `wordCount` words.
  static func appendOnceHead(
    _ wordCount: Int, session: UInt64, sequence: UInt64, floor: UInt64,
    to bytes: inout some RequestBuffer
  ) {
    unsafe withScratch(appendingTo: &bytes) { scratch in
      unsafe scratch.prependBulk(floor)
      unsafe scratch.prependBulk(sequence)
      unsafe scratch.prependBulk(session)
      unsafe scratch.prepend("$8\r\nCYCLADES\r\n$4\r\nONCE\r\n")
      unsafe scratch.prependLine("*", UInt64(wordCount + 5))
    }
  }

  @inline(__always)
  private static func withScratch(
    appendingTo bytes: inout some RequestBuffer, _ fill: (inout Scratch) -> Void
  ) {
    unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: Scratch.capacity) { buffer in
      var scratch = unsafe Scratch(buffer: buffer)
      unsafe fill(&scratch)
      unsafe bytes.append(UnsafeBufferPointer(rebasing: buffer[scratch.start...]))
    }
  }

  /// A buffer on the stack that is filled from its end, the order in which digits are computed.
  @unsafe private struct Scratch {
    /// Enough for the longest use: three numbers of 27 bytes, 24 bytes of words and a line of 23.
    static let capacity = 128
    let buffer: UnsafeMutableBufferPointer<UInt8>
    var start = capacity

    mutating func prepend(_ text: StaticString) {
      unsafe prepend(UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func prepend(_ bytes: UnsafeBufferPointer<UInt8>) {
      guard let source = bytes.baseAddress else { return }
      unsafe start -= bytes.count
      unsafe (buffer.baseAddress! + start).update(from: source, count: bytes.count)
    }

    /// Prepends a number and CR LF, and returns the number of digits.
    @discardableResult
    private mutating func prependDigits(_ number: UInt64) -> Int {
      unsafe prepend("\r\n")
      let end = unsafe start
      var rest = number
      repeat {
        unsafe start -= 1
        unsafe buffer[start] = UInt8(ascii: "0") + UInt8(rest % 10)
        rest /= 10
      } while rest > 0
      return unsafe end - start
    }

    mutating func prependLine(_ mark: Unicode.Scalar, _ number: UInt64) {
      unsafe prependDigits(number)
      unsafe start -= 1
      unsafe buffer[start] = UInt8(ascii: mark)
    }

    mutating func prependBulk(_ number: UInt64) {
      unsafe prependLine("$", UInt64(prependDigits(number)))
    }
  }
}

extension StoreCommand {
  /// Appends an argument, without an allocation for the common types. The types are compared
  /// because a dynamic cast takes longer than the encoding.
  @inlinable mutating func append<Argument: StoreArgument>(_ argument: Argument) {
    if Argument.self == String.self {
      append(string: unsafe unsafeBitCast(argument, to: String.self))
    } else if Argument.self == [UInt8].self {
      append(word: unsafe unsafeBitCast(argument, to: [UInt8].self))
    } else if Argument.self == Int.self {
      append(integer: unsafe unsafeBitCast(argument, to: Int.self))
    } else {
      // An argument may assume that the array is empty.
      var word: [UInt8] = []
      argument.append(to: &word)
      append(word: word)
    }
  }
}

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// A growable, bounds-checked buffer with reference semantics, which is never freed.
///
/// `Codable` calls a coder back many times for each value. An `Array` would cost an exclusivity check
/// and a uniqueness check on each access.
@safe struct Stack<Element: BitwiseCopyable>: BitwiseCopyable {
  @unsafe private struct Header {
    var base: UnsafeMutablePointer<Element>
    var capacity: Int
    var count = 0
  }

  private let header: UnsafeMutablePointer<Header>
  private static var initialCapacity: Int { 64 }
  private static var keptBytesMax: Int { 64 << 10 }

  init() {
    unsafe header = .allocate(capacity: 1)
    unsafe header.initialize(
      to: Header(base: .allocate(capacity: Self.initialCapacity), capacity: Self.initialCapacity))
  }

  var count: Int { unsafe header.pointee.count }

  /// An access must not overlap a change of the count, which may move the elements.
  subscript(index: Int) -> Element {
    @inline(__always) unsafeAddress { unsafe UnsafePointer(address(index)) }
    @inline(__always) nonmutating unsafeMutableAddress { unsafe address(index) }
  }

  @inline(__always) private func address(_ index: Int) -> UnsafeMutablePointer<Element> {
    precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "index out of bounds")
    return unsafe header.pointee.base + index
  }

  @inline(__always) private func buffer(_ range: Range<Int>) -> UnsafeMutableBufferPointer<Element>
  {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "range out of bounds")
    return unsafe UnsafeMutableBufferPointer(
      start: header.pointee.base + range.lowerBound, count: range.count)
  }

  /// Adds `added` elements, which the caller must initialize.
  @inline(__always) private func extend(by added: Int) -> UnsafeMutablePointer<Element> {
    let start = count
    if unsafe added > header.pointee.capacity - start { reallocate(2 * start + added) }
    unsafe header.pointee.count = start + added
    return unsafe header.pointee.base + start
  }

  @inline(never) private func reallocate(_ capacity: Int) {
    let base = UnsafeMutablePointer<Element>.allocate(capacity: capacity)
    unsafe base.initialize(from: header.pointee.base, count: count)
    unsafe header.pointee.base.deallocate()
    unsafe header.pointee.base = base
    unsafe header.pointee.capacity = capacity
  }

  @inline(__always) func append(_ element: Element) { unsafe extend(by: 1).initialize(to: element) }

  @inline(__always) func append(_ element: Element, times: Int) {
    precondition(times >= 0)
    unsafe extend(by: times).initialize(repeating: element, count: times)
  }

  @inline(__always) private func append(_ source: UnsafeBufferPointer<Element>) {
    guard let base = source.baseAddress else { return }
    unsafe extend(by: source.count).initialize(from: base, count: source.count)
  }

  func truncate(to count: Int) {
    precondition(count >= 0 && count <= self.count)
    unsafe header.pointee.count = count
  }

  /// Removes all elements, and keeps the memory unless it is large.
  @inline(__always) func removeAll() {
    unsafe header.pointee.count = 0
    if unsafe header.pointee.capacity * MemoryLayout<Element>.stride > Self.keptBytesMax {
      reallocate(Self.initialCapacity)
    }
  }

  /// Sorts the elements from `start` on. `precedes` must not change this stack.
  @inline(__always) func sort(from start: Int, by precedes: (Element, Element) -> Bool) {
    var elements = unsafe buffer(start..<count)
    guard elements.count <= 8 else { return unsafe elements.sort(by: precedes) }
    // For a few fields, the general sort's preparation costs more than the sorting.
    for end in 0..<elements.count {
      var index = end
      while index > 0, unsafe precedes(elements[index], elements[index - 1]) {
        unsafe elements.swapAt(index, index - 1)
        index -= 1
      }
    }
  }
}

extension Stack<UInt8> {
  func append(_ bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { source in
      guard let base = source.baseAddress else { return }
      unsafe UnsafeMutableRawPointer(extend(by: source.count))
        .copyMemory(from: base, byteCount: source.count)
    }
  }

  @inline(__always) func append(varint: UInt64) {
    var rest = varint
    while rest >= 0x80 {
      append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    append(UInt8(truncatingIfNeeded: rest))
  }

  /// Appends a string's UTF-8, after its length if `isCounted`.
  @inline(__always) func append(_ string: consuming String, isCounted: Bool) {
    if let small = SmallString(copy string) {
      if isCounted { append(UInt8(truncatingIfNeeded: small.count)) }
      unsafe small.store(at: extend(by: 16))
      return unsafe header.pointee.count &-= 16 &- small.count
    }
    string.withUTF8 { source in
      if isCounted { append(varint: UInt64(source.count)) }
      unsafe append(source)
    }
  }

  func key(_ range: Range<Int>) throws -> String { try unsafe String(key: .init(buffer(range))) }

  func string(_ range: Range<Int>) -> String {
    unsafe String(utf8: buffer(range).baseAddress.unsafelyUnwrapped, count: range.count)
  }

  @inline(__always) func smallString(_ range: Range<Int>) -> SmallString? {
    unsafe SmallString(buffer(range).baseAddress.unsafelyUnwrapped, count: range.count)
  }

  /// `body` must not change this stack.
  func withBytes<Value>(_ body: (RawSpan) throws -> Value) rethrows -> Value {
    let all = unsafe UnsafeBufferPointer(buffer(0..<count))
    return try body(unsafe RawSpan(_unsafeElements: all))
  }

  func array(_ range: Range<Int>) -> [UInt8] { unsafe Array(buffer(range)) }

  @inline(__always) func write(_ range: Range<Int>, to output: inout FastEncoder) {
    unsafe output.append(UnsafeRawBufferPointer(buffer(range)))
  }

  /// Shows `bytes` without a copy while `body` runs, which must not change this stack.
  @inline(__always) func viewing<Value, Failure>(
    _ bytes: RawSpan, _ body: () throws(Failure) -> Value
  ) throws(Failure) -> Value {
    let own = unsafe header.pointee
    defer { unsafe header.pointee = own }
    if let base = unsafe bytes.withUnsafeBytes({ $0.baseAddress }) {
      unsafe header.pointee.base = .init(mutating: base.assumingMemoryBound(to: UInt8.self))
      unsafe header.pointee.count = bytes.byteCount
    }
    return try body()
  }

  func has(_ bytes: [UInt8], at start: Int) -> Bool {
    guard bytes.count <= count - start else { return false }
    return unsafe memcmp(header.pointee.base + start, bytes, bytes.count) == 0
  }

  /// Orders two runs by length, then by bytes: negative if `a` comes first, 0 if they are equal.
  @inline(__always) func compare(_ a: Range<Int>, _ b: Range<Int>) -> Int {
    unsafe compare(a, UnsafeBufferPointer(buffer(b)))
  }

  @inline(__always) private func compare(_ a: Range<Int>, _ b: UnsafeBufferPointer<UInt8>) -> Int {
    if a.count != b.count { return a.count &- b.count }
    let run = unsafe buffer(a)
    for index in 0..<b.count where unsafe run[index] != b[index] {
      return unsafe Int(run[index]) - Int(b[index])
    }
    return 0
  }

  /// Finds a string by binary search among sorted runs.
  @inline(__always) func search(
    _ string: consuming String, among indices: Range<Int>, run: (Int) -> Range<Int>
  ) -> Int? {
    string.withUTF8 { wanted in
      var (low, high) = (indices.lowerBound, indices.upperBound)
      while low < high {
        let middle = (low &+ high) >> 1
        let order = unsafe compare(run(middle), wanted)
        if order == 0 { return middle }
        if order < 0 { low = middle &+ 1 } else { high = middle }
      }
      return nil
    }
  }
}

extension RawSpan {
  package func hasSameBytes(as other: RawSpan) -> Bool {
    guard byteCount == other.byteCount, !isEmpty else { return byteCount == other.byteCount }
    return unsafe withUnsafeBytes { own in
      unsafe other.withUnsafeBytes {
        unsafe memcmp(own.baseAddress!, $0.baseAddress!, $0.count) == 0
      }
    }
  }

  /// The byte at `offset`, if there is one. Unlike the generic readers, it is always specialized.
  @inlinable @inline(__always) func byte(at offset: Int) -> UInt8? {
    unsafe withUnsafeBytes { unsafe offset >= 0 && offset < $0.count ? $0[offset] : nil }
  }
}

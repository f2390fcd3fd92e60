/// A growable, bounds-checked buffer with reference semantics.
///
/// The coders are classes that `Codable` calls back many times for each value. An `Array` property
/// would cost an exclusivity check and a uniqueness check on each access.
@safe struct Stack<Element: BitwiseCopyable>: ~Copyable {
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

  deinit {
    unsafe header.pointee.base.deallocate()
    unsafe header.deallocate()
  }

  var count: Int { unsafe header.pointee.count }

  subscript(index: Int) -> Element {
    @inline(__always) get { unsafe address(index).pointee }
    @inline(__always) nonmutating set { unsafe address(index).pointee = newValue }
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

  func append(_ element: Element, times: Int) {
    precondition(times >= 0)
    unsafe extend(by: times).initialize(repeating: element, count: times)
  }

  /// Appends a part of another stack.
  @inline(__always) func append(_ range: Range<Int>, of other: borrowing Stack) {
    let source = unsafe other.buffer(range)
    unsafe extend(by: range.count).initialize(from: source.baseAddress!, count: range.count)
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
    unsafe elements.sort(by: precedes)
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
    string.withUTF8 { source in
      if isCounted { append(varint: UInt64(source.count)) }
      guard let base = source.baseAddress else { return }
      unsafe extend(by: source.count).initialize(from: base, count: source.count)
    }
  }

  func string(_ range: Range<Int>) -> String {
    unsafe String(decoding: UnsafeBufferPointer(buffer(range)), as: UTF8.self)
  }

  func array(_ range: Range<Int>) -> [UInt8] { unsafe Array(buffer(range)) }

  /// Lends all bytes. `body` must not change this stack.
  func withBytes(_ body: (RawSpan) throws -> Void) rethrows {
    let bytes = unsafe UnsafeRawBufferPointer(buffer(0..<count))
    try body(unsafe RawSpan(_unsafeBytes: bytes))
  }

  /// Orders two runs by length, then by bytes: negative if `a` comes first, 0 if they are equal.
  @inline(__always) func compare(_ a: Range<Int>, _ b: Range<Int>) -> Int {
    if a.count != b.count { return a.count - b.count }
    let (first, second) = unsafe (buffer(a), buffer(b))
    for index in 0..<a.count where unsafe first[index] != second[index] {
      return unsafe Int(first[index]) - Int(second[index])
    }
    return 0
  }
}

extension [UInt8] {
  /// Two bytes and a copy of `rest`, in one allocation.
  init(_ first: UInt8, _ second: UInt8, then rest: RawSpan) {
    unsafe self.init(unsafeUninitializedCapacity: 2 + rest.byteCount) { buffer, count in
      unsafe buffer[0] = first
      unsafe buffer[1] = second
      let tail = unsafe UnsafeMutableRawBufferPointer(
        rebasing: UnsafeMutableRawBufferPointer(buffer)[2...])
      unsafe rest.withUnsafeBytes { unsafe tail.copyMemory(from: $0) }
      count = 2 + rest.byteCount
    }
  }
}

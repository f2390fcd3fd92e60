internal import CCycladesMethods

/// Reads the bits of an actor's state. While a copy of a value exists, copy-on-write makes every
/// change to it a change of its bits.
///
/// They are read in place, because a copy has arbitrary bytes in the padding between its fields.
struct StateMemory: Sendable {
  /// Within the actor's object.
  private let range: Range<Int>

  /// `nil` unless `state` is a stored property of `owner`.
  init?<State>(of state: inout State, in owner: AnyObject) {
    let object = unsafe Unmanaged.passUnretained(owner).toOpaque()
    let size = unsafe cyc_object_size(object)
    let offset =
      unsafe withUnsafeMutablePointer(to: &state) { Int(bitPattern: $0) } - Int(bitPattern: object)
    range = offset..<offset + MemoryLayout<State>.size
    guard offset > 0, range.upperBound <= size else { return nil }
  }

  /// `owner` must be of the same class, and the caller isolated to it.
  func withBits<Result>(in owner: AnyObject, _ body: (RawSpan) -> Result) -> Result {
    withExtendedLifetime(owner) {
      let start =
        unsafe UnsafeRawPointer(Unmanaged.passUnretained(owner).toOpaque()) + range.lowerBound
      return body(unsafe RawSpan(_unsafeStart: start, byteCount: range.count))
    }
  }

  /// For a computed property. Padding may make the bits of equal copies differ.
  static func withBits<Result>(of copy: some Any, _ body: (RawSpan) -> Result) -> Result {
    unsafe withUnsafeBytes(of: copy) { body(unsafe RawSpan(_unsafeBytes: $0)) }
  }
}

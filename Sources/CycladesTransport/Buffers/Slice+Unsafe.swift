internal import CCycladesBuffer

/// A view of received bytes with one owner, for use on any thread.
///
/// The bytes are where the kernel put them; they go back to their reactor's pool when the slice is
/// consumed or goes out of scope, from whatever thread. The counterpart of `Bytes`, which is shared
/// freely but never leaves its reactor's thread.
///
/// A slice retains a whole block of memory. Copy small data that must live long.
@safe public struct Slice: ~Copyable, Sendable {
  private var reference: SliceReference?
  let executor: ReactorExecutor

  /// Takes over the reference.
  init(adopting reference: SliceReference, of executor: ReactorExecutor) {
    self.reference = reference
    self.executor = executor
  }

  deinit {
    guard let reference else { return }
    if executor.isCurrent { reference.release() } else { executor.mailbox.giveBack(reference) }
  }

  /// The number of bytes.
  public var byteCount: Int { reference!.byteCount }

  /// The bytes, readable while `self` is borrowed.
  public var span: RawSpan {
    @_lifetime(borrow self) borrowing get {
      unsafe _overrideLifetime(reference!.span, borrowing: self)
    }
  }

  /// Leaves the first `count` bytes out of the view.
  public mutating func removeFirst(_ count: Int) { reference!.removeFirst(count) }

  /// Leaves the last `count` bytes out of the view.
  public mutating func removeLast(_ count: Int) { reference!.removeLast(count) }

  /// A copy of the bytes.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public var array: [UInt8] { span.array }

  /// The bytes decoded as UTF-8, with invalid sequences replaced by U+FFFD.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public var string: String { span.string }

  /// Transfers the reference to the caller, who must release it.
  consuming func takeReference() -> SliceReference {
    let taken = reference!
    reference = nil
    return taken
  }
}

/// A C slice with its block reference, which can be passed between threads. Its holder must release
/// it exactly once, on its reactor's thread.
@safe struct SliceReference: @unchecked Sendable {
  private(set) var raw: cyc_slice

  init(raw: cyc_slice) { unsafe self.raw = raw }

  /// Copies bytes into a block of their own.
  init(copying bytes: [UInt8], in pool: BufferPool) throws(TransportError) {
    var buffer = try Buffer(minimumCapacity: bytes.count, in: pool)
    buffer.append(bytes)
    unsafe self.init(raw: buffer.takeSlice())
  }

  func release() { unsafe cyc_block_release(raw.block) }
  var byteCount: Int { unsafe Int(raw.length) }

  /// The bytes; valid while the reference is held.
  var span: RawSpan {
    @_lifetime(borrow self) get {
      let start = unsafe UnsafeRawPointer(raw.block.pointee.bytes + Int(raw.offset))
      let span = unsafe RawSpan(_unsafeStart: start, byteCount: Int(raw.length))
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }

  /// A part, with a reference of its own.
  func share(_ range: Range<Int>) -> SliceReference {
    precondition(range.lowerBound >= 0 && range.upperBound <= byteCount, "range out of bounds")
    return unsafe SliceReference(
      raw: cyc_slice(
        block: cyc_block_retain(raw.block), offset: raw.offset + UInt32(range.lowerBound),
        length: UInt32(range.count)))
  }

  mutating func removeFirst(_ count: Int) {
    precondition(count >= 0 && count <= byteCount, "count out of bounds")
    unsafe raw.offset += UInt32(count)
    unsafe raw.length -= UInt32(count)
  }

  mutating func removeLast(_ count: Int) {
    precondition(count >= 0 && count <= byteCount, "count out of bounds")
    unsafe raw.length -= UInt32(count)
  }

  /// The size of the block that it retains.
  var heldBytes: Int { unsafe Int(raw.block.pointee.capacity) }
}

extension Bytes {
  /// Takes over the reference.
  convenience init(_ reference: SliceReference) { unsafe self.init(adopting: reference.raw) }
}

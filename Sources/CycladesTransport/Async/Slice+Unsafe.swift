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

extension Bytes {
  /// Takes over the reference.
  convenience init(_ reference: SliceReference) { unsafe self.init(adopting: reference.raw) }
}

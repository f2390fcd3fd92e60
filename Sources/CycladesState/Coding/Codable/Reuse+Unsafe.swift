import Synchronization

/// `value as! Same`, for a type that is known to be the same, without the runtime's dynamic cast.
@inlinable @inline(__always)
func identityCast<Value, Same>(_ value: consuming Value, to: Same.Type = Same.self) -> Same {
  precondition(Value.self == Same.self)
  return unsafe unsafeBitCast(value, to: Same.self)
}

/// A reference to a value that is never freed, so that copying the reference costs no atomic
/// operation. The standard library copies a container for each field that it codes.
@safe struct Immortal<Value: ~Copyable>: BitwiseCopyable {
  private let pointer = UnsafeMutablePointer<Value>.allocate(capacity: 1)

  /// `make` may keep the reference, but must not use it yet.
  init(_ make: (Immortal) -> Value) { unsafe pointer.initialize(to: make(self)) }

  @inline(__always) var value: Value {
    unsafeAddress { unsafe UnsafePointer(pointer) }
    nonmutating unsafeMutableAddress { unsafe pointer }
  }
}

/// A coder that a `CoderPool` lends.
protocol PooledCoder: ~Copyable {
  init(_ reference: Immortal<Self>)
}

/// Lends coders, so that a small value is coded without allocating buffers.
///
/// Coders are made on demand and never freed. Unchecked, because only the thread that set a slot's
/// `isLent` touches its coder.
struct CoderPool<Coder: PooledCoder & ~Copyable>: @unchecked Sendable {
  private struct Slot: ~Copyable {
    let isLent = Atomic(false)
    /// Keeps the flags of two slots on different cache lines.
    let padding = SIMD8<UInt64>()
    let coder = Immortal<Immortal<Coder>?> { _ in nil }
  }

  private struct Spare: @unchecked Sendable { let coder: Immortal<Coder> }

  private let slots = Stack<Immortal<Slot>>()
  /// Used while all slots are lent.
  private let spares = Immortal<Mutex<[Spare]>> { _ in Mutex([]) }

  init() { for _ in 0..<64 { slots.append(Immortal { _ in Slot() }) } }

  @inline(__always) func lend<Value>(_ body: (Immortal<Coder>) throws -> Value) rethrows -> Value {
    let (coder, index) = take()
    // The compiler does not specialize a `defer` here.
    do {
      let value = try body(coder)
      giveBack(coder, index)
      return value
    } catch {
      giveBack(coder, index)
      throw error
    }
  }

  private func take() -> (Immortal<Coder>, Int?) {
    // A stack address tells threads apart, so each tends to keep its coder in its own cache.
    var marker: UInt8 = 0
    let thread = unsafe withUnsafeMutablePointer(to: &marker) { UInt(bitPattern: $0) >> 20 }
    for step in 0..<64 {
      let index = (spread(thread, bits: 6) + step) & 63
      let slot = slots[index]
      if slot.value.isLent.exchange(true, ordering: .acquiring) { continue }
      let coder = slot.value.coder.value ?? Immortal(Coder.init)
      slot.value.coder.value = coder
      return (coder, index)
    }
    return (takeSpare(), nil)
  }

  @inline(never) private func takeSpare() -> Immortal<Coder> {
    spares.value.withLock { $0.popLast() }?.coder ?? Immortal(Coder.init)
  }

  private func giveBack(_ coder: Immortal<Coder>, _ index: Int?) {
    if let index { return slots[index].value.isLent.store(false, ordering: .releasing) }
    let spare = Spare(coder: coder)
    spares.value.withLock { $0.append(spare) }
  }
}

/// Fibonacci hashing, to an index of this many bits.
@inline(__always) func spread(_ key: UInt, bits: UInt64) -> Int {
  Int(truncatingIfNeeded: (UInt64(key) &* 0x9E37_79B9_7F4A_7C15) &>> (64 - bits))
}

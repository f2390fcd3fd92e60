import Synchronization

/// `value as! Same`, for a type that is known to be the same, without the runtime's dynamic cast.
@inline(__always)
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
    defer { giveBack(coder, index) }
    return try body(coder)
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
    return (spares.value.withLock { $0.popLast() }?.coder ?? Immortal(Coder.init), nil)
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

/// Remembers keyed containers by key type and node.
///
/// Making one costs an allocation and several metadata lookups, more than coding its fields. A
/// container holds only its coder and its node, so the next value of the same type can reuse it.
struct ContainerCache {
  private final class Box<Container> {
    private let container: Container
    init(_ container: Container) { self.container = container }

    /// Out of line, where the type's metadata comes from the box and needs no lookup.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func get() -> Container { container }
  }

  @safe private struct Entry: BitwiseCopyable {
    var key: UInt = 0
    var node = 0
    /// A retained `Box`.
    var box: UnsafeMutableRawPointer?
  }

  private let entries = Stack<Entry>()
  /// Later nodes belong to large values, whose containers would only evict each other.
  private static let nodeCountMax = 16

  init() { entries.append(Entry(), times: 256) }

  /// The container that `store` was last given for this key and node, which has the same type.
  @inline(__always)
  func container<Container>(_ key: Any.Type, at node: Int, orElse make: () -> Container)
    -> Container
  {
    let key = UInt(bitPattern: ObjectIdentifier(key))
    let entry = entries[spread(key &+ UInt(node), bits: 8)]
    guard entry.key == key, entry.node == node, let box = unsafe entry.box else { return make() }
    return unsafe Unmanaged<Box<Container>>.fromOpaque(box)._withUnsafeGuaranteedRef { $0.get() }
  }

  func store<Container>(_ container: Container, _ key: Any.Type, at node: Int) {
    guard node < Self.nodeCountMax else { return }
    let key = UInt(bitPattern: ObjectIdentifier(key))
    let index = spread(key &+ UInt(node), bits: 8)
    if let old = unsafe entries[index].box { unsafe Unmanaged<AnyObject>.fromOpaque(old).release() }
    let box = unsafe Unmanaged.passRetained(Box(container)).toOpaque()
    entries[index] = unsafe Entry(key: key, node: node, box: box)
  }
}

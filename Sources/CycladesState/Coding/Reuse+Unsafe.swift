import Synchronization

/// `value as! Same`, for a type that is known to be the same, without the runtime's dynamic cast.
@inline(__always) func identityCast<Value, Same>(_ value: Value, to: Same.Type = Same.self) -> Same
{
  precondition(Value.self == Same.self)
  return unsafe withUnsafePointer(to: value) {
    unsafe UnsafeRawPointer($0).assumingMemoryBound(to: Same.self).pointee
  }
}

/// A coder that a `CoderPool` lends.
protocol PooledCoder: AnyObject {
  init()
  /// Drops the cached containers, which refer to the coder and would keep it alive.
  func dismantle()
}

/// Lends coders, so that a small value is coded without allocating buffers.
final class CoderPool<Coder: PooledCoder>: Sendable {
  /// Unchecked, because only the thread that set `isLent` touches `coder`.
  private final class Slot: @unchecked Sendable {
    let isLent = Atomic(false)
    let coder = Coder()
  }

  private let slots = (0..<16).map { _ in Slot() }

  @inline(__always) func withCoder<Value>(_ body: (Coder) throws -> Value) rethrows -> Value {
    // A stack address tells threads apart, so each tends to keep its coder in its own cache.
    var marker: UInt8 = 0
    let thread = unsafe withUnsafeMutablePointer(to: &marker) { UInt(bitPattern: $0) >> 20 }
    let first = Int(truncatingIfNeeded: (UInt64(thread) &* 0x9E37_79B9_7F4A_7C15) >> 60)
    for step in 0..<16 {
      let slot = slots[(first + step) & 15]
      if slot.isLent.exchange(true, ordering: .acquiring) { continue }
      defer { slot.isLent.store(false, ordering: .releasing) }
      return try body(slot.coder)
    }
    let coder = Coder()
    defer { coder.dismantle() }
    return try body(coder)
  }
}

/// Remembers keyed containers by key type and node.
///
/// Making one costs an allocation and several metadata lookups, more than coding its fields. A
/// container holds only its coder and its node, so the next value of the same type can reuse it.
@safe struct ContainerCache: ~Copyable {
  private final class Box<Container> {
    let container: Container
    init(_ container: Container) { self.container = container }
  }

  private struct Entry {
    var key: ObjectIdentifier?
    var node = 0
    var box: AnyObject?
  }

  private let entries = UnsafeMutableBufferPointer<Entry>.allocate(capacity: 256)
  /// Later nodes belong to large values, whose containers would only evict each other.
  private static var nodeCountMax: Int { 16 }

  init() { unsafe entries.initialize(repeating: Entry()) }

  deinit {
    unsafe entries.deinitialize()
    unsafe entries.deallocate()
  }

  func removeAll() { unsafe entries.update(repeating: Entry()) }

  /// `Container` must be the same type whenever `key` is.
  @inline(__always)
  func container<Container>(_ key: Any.Type, at node: Int, make: () -> Container) -> Container {
    guard node < Self.nodeCountMax else { return make() }
    let key = ObjectIdentifier(key)
    let hash = UInt64(UInt(bitPattern: key) &+ UInt(node)) &* 0x9E37_79B9_7F4A_7C15
    let index = Int(truncatingIfNeeded: hash >> 56)
    if unsafe entries[index].key == key && entries[index].node == node {
      return unsafe unsafeDowncast(entries[index].box!, to: Box<Container>.self).container
    }
    let container = make()
    unsafe entries[index] = Entry(key: key, node: node, box: Box(container))
    return container
  }
}

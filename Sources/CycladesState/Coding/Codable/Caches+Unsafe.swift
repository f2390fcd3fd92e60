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
  private static let nodeCountMax = 64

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

/// Remembers the arrays of one key by key type and name.
struct CaseKeyCache {
  @safe private struct Entry: BitwiseCopyable {
    var type: UInt = 0
    var name = SmallString(low: 0, high: 0)
    /// A retained `Box`.
    var box: UnsafeMutableRawPointer?
  }

  private final class Box<Key> {
    let keys: [Key]
    init(_ keys: [Key]) { self.keys = keys }
  }

  private let entries = Stack<Entry>()

  init() { entries.append(Entry(), times: 256) }

  @inline(__always) func keys<Key>(named name: SmallString, orElse make: () -> [Key]) -> [Key] {
    let type = UInt(bitPattern: ObjectIdentifier(Key.self))
    let index = spread(type ^ UInt(truncatingIfNeeded: name.low &+ name.high), bits: 8)
    let entry = entries[index]
    if entry.type == type, entry.name == name, let box = unsafe entry.box {
      return unsafe Unmanaged<Box<Key>>.fromOpaque(box)._withUnsafeGuaranteedRef { $0.keys }
    }
    let keys = make()
    if keys.count == 1 { store(keys, type, name, at: index) }
    return keys
  }

  @inline(never) private func store<Key>(
    _ keys: [Key], _ type: UInt, _ name: SmallString, at index: Int
  ) {
    if let old = unsafe entries[index].box { unsafe Unmanaged<AnyObject>.fromOpaque(old).release() }
    entries[index] = unsafe Entry(
      type: type, name: name, box: Unmanaged.passRetained(Box(keys)).toOpaque())
  }
}

/// Remembers which types conform to a protocol, because the runtime's check is slow.
struct ConformanceCache<Conformance: BitwiseCopyable> {
  private let entries = Stack<(id: UInt, conformance: Conformance?)>()

  init() { entries.append((0, nil), times: 128) }

  @inline(__always) subscript(type: Any.Type) -> Conformance? {
    let id = UInt(bitPattern: ObjectIdentifier(type))
    let index = spread(id, bits: 7)
    if entries[index].id != id { entries[index] = (id, type as? Conformance) }
    return entries[index].conformance
  }
}

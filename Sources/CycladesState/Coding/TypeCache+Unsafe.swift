import Synchronization

/// A lock-free table with one object for each type, which is never freed.
///
/// Unchecked: a link is immutable once it is published.
package struct TypeCache: @unchecked Sendable {
  @unsafe private struct Link {
    let type: ObjectIdentifier
    let object: Unmanaged<AnyObject>
    let next: UnsafeMutablePointer<Link>?
  }

  /// The address of the first link of each bucket.
  private let buckets = Stack<Immortal<Atomic<UInt>>>()

  package init() { for _ in 0..<256 { buckets.append(Immortal { _ in Atomic(0) }) } }

  /// Every call for one type must ask for the same class. Threads that race may each make an object.
  @inline(__always)
  package func object<Object: AnyObject & Sendable>(for type: Any.Type, orElse make: () -> Object)
    -> Object
  {
    if let known = find(ObjectIdentifier(type)) {
      return unsafe unsafeDowncast(known, to: Object.self)
    }
    let object = make()
    add(object, for: ObjectIdentifier(type))
    return object
  }

  private func bucket(of type: ObjectIdentifier) -> Immortal<Atomic<UInt>> {
    buckets[spread(UInt(bitPattern: type), bits: 8)]
  }

  private func find(_ type: ObjectIdentifier) -> AnyObject? {
    let bucket = bucket(of: type)
    var next = unsafe UnsafeMutablePointer<Link>(
      bitPattern: bucket.value.load(ordering: .acquiring))
    while let link = unsafe next?.pointee {
      if unsafe link.type == type { return unsafe link.object.takeUnretainedValue() }
      unsafe next = link.next
    }
    return nil
  }

  private func add(_ object: AnyObject, for type: ObjectIdentifier) {
    let bucket = bucket(of: type)
    let link = UnsafeMutablePointer<Link>.allocate(capacity: 1)
    let retained = unsafe Unmanaged.passRetained(object)
    var (isAdded, first) = (false, UInt(0))
    while !isAdded {
      unsafe link.initialize(to: Link(type: type, object: retained, next: .init(bitPattern: first)))
      (isAdded, first) = bucket.value.compareExchange(
        expected: first, desired: UInt(bitPattern: link), ordering: .acquiringAndReleasing)
    }
  }
}

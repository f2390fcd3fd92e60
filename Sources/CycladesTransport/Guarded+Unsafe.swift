/// A heap-allocated value with a cheap run-time check for exclusive access.
///
/// Use it for class state that is accessed several times per message, as in connection handlers.
/// Swift enforces exclusivity for every stored property, but where it cannot do so statically, each
/// access searches a thread-local list, which took a seventh of the time of a SET. This type checks
/// a counter beside the value instead.
///
/// ```swift
/// final class Handler {
///   private let replies = Guarded([UInt64]())
///   func add(_ reply: UInt64) { replies.value.append(reply) }
/// }
/// ```
///
/// An access that overlaps a modification traps. The type is not thread-safe.
@safe @frozen @usableFromInline package struct Guarded<Value: ~Copyable>: ~Copyable {
  // With a generic struct of counter and value, unoptimised code looks up metadata at each access, which
  // takes a global lock under ThreadSanitizer. Without it, optimised code copies the value to read a field.
  #if DEBUG
    /// The counter lies just before it.
    @usableFromInline let memory: UnsafeMutablePointer<Value>

    /// The offset of the value in its allocation, and the alignment of both.
    @inlinable static var offset: Int {
      max(MemoryLayout<Int>.size, MemoryLayout<Value>.alignment)
    }

    /// The number of readers; -1 during a modification.
    @_transparent @usableFromInline var users: UnsafeMutablePointer<Int> {
      unsafe UnsafeMutableRawPointer(memory).advanced(by: -MemoryLayout<Int>.size)
        .assumingMemoryBound(to: Int.self)
    }

    /// Wraps a value.
    @inlinable package init(_ value: consuming Value) {
      let start = unsafe UnsafeMutableRawPointer.allocate(
        byteCount: Self.offset + MemoryLayout<Value>.size, alignment: Self.offset
      ).advanced(by: Self.offset)
      unsafe start.advanced(by: -MemoryLayout<Int>.size).initializeMemory(as: Int.self, to: 0)
      unsafe memory = start.initializeMemory(as: Value.self, to: value)
    }

    deinit { unsafe memory.deinitialize(count: 1).advanced(by: -Self.offset).deallocate() }

    /// The value, read or modified in place.
    @inlinable package var value: Value {
      _read {
        let users = unsafe users
        unsafe precondition(users.pointee >= 0, "a Guarded value was read during a modification")
        unsafe users.pointee += 1
        defer { unsafe users.pointee -= 1 }
        yield unsafe memory.pointee
      }
      nonmutating _modify {
        let users = unsafe users
        unsafe precondition(
          users.pointee == 0, "a Guarded value was modified during another access")
        unsafe users.pointee = -1
        defer { unsafe users.pointee = 0 }
        yield unsafe &memory.pointee
      }
    }
  #else
    @frozen @usableFromInline struct Memory: ~Copyable {
      /// The number of readers; -1 during a modification.
      @usableFromInline var users = 0
      @usableFromInline var value: Value

      @inlinable init(value: consuming Value) { self.value = value }
    }

    @usableFromInline let memory: UnsafeMutablePointer<Memory>

    /// Wraps a value.
    @inlinable package init(_ value: consuming Value) {
      unsafe memory = .allocate(capacity: 1)
      unsafe memory.initialize(to: Memory(value: value))
    }

    deinit {
      unsafe memory.deinitialize(count: 1)
      unsafe memory.deallocate()
    }

    /// The value, read or modified in place.
    @inlinable package var value: Value {
      _read {
        unsafe precondition(
          memory.pointee.users >= 0, "a Guarded value was read during a modification")
        unsafe memory.pointee.users += 1
        defer { unsafe memory.pointee.users -= 1 }
        yield unsafe memory.pointee.value
      }
      nonmutating _modify {
        unsafe precondition(
          memory.pointee.users == 0, "a Guarded value was modified during another access")
        unsafe memory.pointee.users = -1
        defer { unsafe memory.pointee.users = 0 }
        yield unsafe &memory.pointee.value
      }
    }
  #endif
}

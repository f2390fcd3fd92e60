internal import CCycladesReactor
import Glibc

/// A value protected by a pthread mutex.
///
/// `Synchronization.Mutex` is not used because the kernel hands it over under contention.
/// ThreadSanitizer cannot see that, and reports false races.
@safe @usableFromInline package final class Lock<Value>: @unchecked Sendable {
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  @usableFromInline let guarded: Guarded<Value>

  package init(_ value: Value) {
    guarded = Guarded(value)
    unsafe pthread_mutex_init(mutex, nil)
  }

  deinit {
    unsafe pthread_mutex_destroy(mutex)
    unsafe mutex.deallocate()
  }

  @inlinable package func withLock<R>(_ body: (inout Value) -> R) -> R {
    lock()
    defer { unlock() }
    return body(&guarded.value)
  }

  @usableFromInline func lock() { unsafe pthread_mutex_lock(mutex) }
  @usableFromInline func unlock() { unsafe pthread_mutex_unlock(mutex) }
}

/// Starts a detached thread with a name (cut to the system's 15 bytes); false when it is refused.
package func startThread(name: String, _ body: @escaping @Sendable () -> Void) -> Bool {
  final class Start {
    let name: String
    let body: @Sendable () -> Void
    init(_ name: String, _ body: @escaping @Sendable () -> Void) {
      self.name = name
      self.body = body
    }
  }
  let start = unsafe Unmanaged.passRetained(Start(name, body))
  var attributes = pthread_attr_t()
  unsafe pthread_attr_init(&attributes)
  unsafe pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
  defer { unsafe pthread_attr_destroy(&attributes) }
  var thread = pthread_t()
  let result = unsafe pthread_create(
    &thread, &attributes,
    { argument in
      let start = unsafe Unmanaged<Start>.fromOpaque(argument!).takeRetainedValue()
      unsafe cyc_thread_name(start.name)
      start.body()
      return nil
    }, start.toOpaque())
  if result != 0 { unsafe start.release() }
  return result == 0
}

import Glibc
import Synchronization

/// Prints the seed and the steps of a run whose thread traps, and removes the temporary folders.
///
/// The signal handler then hands over to the one before it, such as Swift's backtracer. It may
/// allocate, because a Swift trap never interrupts the allocator.
final class TrapNotice {
  /// Lists the steps so far, of which the last one is being performed.
  var steps: () -> String = { "" }
  private let seed: UInt64

  #if arch(x86_64)
    private static let signal = SIGILL
  #else
    private static let signal = SIGTRAP
  #endif
  private static let isTrapping = Atomic(false)
  nonisolated(unsafe) private static var previousAction = sigaction()

  /// The key of each thread's notice. Its first use installs the handler.
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    unsafe pthread_key_create(&key, nil)
    var action = sigaction()
    unsafe action.__sigaction_handler.sa_handler = { _ in TrapNotice.trapped() }
    unsafe sigaction(signal, &action, &previousAction)
    return key
  }()

  private init(seed: UInt64) { self.seed = seed }

  /// Calls `body` with a notice that is printed if this thread traps meanwhile.
  static func posting<Value>(seed: UInt64, _ body: (TrapNotice) -> Value) -> Value {
    let (notice, outer) = unsafe (TrapNotice(seed: seed), pthread_getspecific(key))
    unsafe pthread_setspecific(key, Unmanaged.passUnretained(notice).toOpaque())
    defer { unsafe pthread_setspecific(key, outer) }
    return withExtendedLifetime(notice) { body(notice) }
  }

  private static func trapped() {
    // Several seeds may hit the same bug at once. The first ends the process.
    while isTrapping.exchange(true, ordering: .acquiringAndReleasing) { pause() }
    // From here on, a trap in a command's `description` ends the process too.
    unsafe sigaction(signal, &previousAction, nil)
    if let pointer = unsafe pthread_getspecific(key) {
      let notice = unsafe Unmanaged<TrapNotice>.fromOpaque(pointer).takeUnretainedValue()
      let text =
        "Simulation.check trapped in seed \(notice.seed), during or after the last step.\n"
        + "\(notice.steps())Replay with `seeds: [\(notice.seed)]`.\n"
      _ = unsafe write(STDERR_FILENO, text, text.utf8.count)
    }
    ScratchFolder.abandonAll()
    // Returning repeats the instruction that trapped.
  }
}

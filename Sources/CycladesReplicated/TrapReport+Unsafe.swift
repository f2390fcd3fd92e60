package import CycladesState
import Glibc

/// Names the command whose `apply` crashed the process, on standard error.
///
/// The handlers only print. They then reinstall the ones that they replaced, so the runtime's
/// backtrace and any crash reporter still get the signal.
package enum TrapReport {
  /// The cursor for the machines of the calling thread. The first call installs the handlers.
  package static func cursor() -> ApplyCursor {
    _ = isInstalled
    if let cursor = current { return cursor }
    let cursor = ApplyCursor()
    unsafe pthread_setspecific(key, Unmanaged.passRetained(cursor).toOpaque())
    return cursor
  }

  /// What a Swift trap raises on this processor, and what `abort` does.
  #if arch(x86_64)
    private static let signals = [SIGILL, SIGABRT]
  #else
    private static let signals = [SIGTRAP, SIGABRT]
  #endif

  /// By signal number. Written only before the handler for that signal can run.
  nonisolated(unsafe) private static let replaced = UnsafeMutablePointer<sigaction>.allocate(
    capacity: 32)

  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let status = unsafe pthread_key_create(&key) {
      if let cursor = unsafe $0 { unsafe Unmanaged<ApplyCursor>.fromOpaque(cursor).release() }
    }
    precondition(status == 0, "the process has no thread-specific keys left")
    return key
  }()

  private static let isInstalled: Bool = {
    _ = key
    var action = sigaction()
    action.sa_flags = SA_SIGINFO | SA_ONSTACK
    unsafe action.__sigaction_handler.sa_sigaction = { number, info, _ in
      if let position = TrapReport.current?.position { TrapReport.report(position) }
      unsafe sigaction(number, TrapReport.replaced + Int(number), nil)
      // A trapping instruction runs again by itself, but a signal that was sent is consumed.
      if unsafe info?.pointee.si_code ?? 0 <= 0 { raise(number) }
    }
    for number in signals {
      unsafe sigaction(number, nil, replaced + Int(number))
      unsafe sigaction(number, &action, nil)
    }
    return true
  }()

  private static var current: ApplyCursor? {
    unsafe pthread_getspecific(key).map {
      unsafe Unmanaged<ApplyCursor>.fromOpaque($0).takeUnretainedValue()
    }
  }

  /// Uses no heap, because the crashed thread may hold the allocator's lock.
  private static func report(_ position: CommandPosition) {
    put("\ncyclades: apply crashed on the logged command at ")
    put(UInt64(position.group))
    put(":")
    put(position.slot)
    put(":")
    put(UInt64(position.index))
    put(" (group:slot:index), and will again after a restart. Correct apply, or add this ")
    put("position to skippedCommands on every replica.\n")
  }

  private static func put(_ text: StaticString) {
    _ = unsafe write(STDERR_FILENO, text.utf8Start, text.utf8CodeUnitCount)
  }

  private static func put(_ number: UInt64) {
    if number >= 10 { put(number / 10) }
    var digit = UInt8(number % 10) + 48
    _ = unsafe write(STDERR_FILENO, &digit, 1)
  }
}

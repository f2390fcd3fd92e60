package import CycladesState
import Glibc

/// Names the command whose `apply` crashed the process, on standard error.
///
/// The handlers then reinstall the ones that they replaced, so the runtime's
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

  /// Has the handlers call `observer` for a crash on a thread without machines, also for a stack
  /// overflow. Call it at most once.
  package static func observe(_ observer: @escaping @Sendable () -> Void) {
    unsafe self.observer = observer
    _ = isInstalled
    install(for: [SIGSEGV, SIGBUS, SIGFPE])
  }

  nonisolated(unsafe) private static var observer: (@Sendable () -> Void)?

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
    install(for: signals)
    return true
  }()

  private static func install(for signals: [Int32]) {
    var action = sigaction()
    action.sa_flags = SA_SIGINFO | SA_ONSTACK
    unsafe action.__sigaction_handler.sa_sigaction = { number, info, _ in
      if let position = TrapReport.current?.position { TrapReport.report(position) }
      // A signal from `kill` says nothing about the thread that gets it.
      if TrapReport.current == nil, unsafe info?.pointee.si_code != Int32(SI_USER) {
        unsafe TrapReport.observer?()
      }
      unsafe sigaction(number, TrapReport.replaced + Int(number), nil)
      // A trapping instruction runs again by itself, but a signal that was sent is consumed.
      if unsafe info?.pointee.si_code ?? 0 <= 0 { raise(number) }
    }
    for number in signals {
      unsafe sigaction(number, nil, replaced + Int(number))
      unsafe sigaction(number, &action, nil)
    }
  }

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

  /// Writes a user's string on one line.
  package static func put(text: String) {
    var text = text
    text.withUTF8 { bytes in
      var start = 0
      while start < bytes.count {
        var end = start
        while end < bytes.count, unsafe bytes[end] >= 0x20 { end += 1 }
        _ = unsafe write(STDERR_FILENO, bytes.baseAddress! + start, end - start)
        if end < bytes.count { put("?") }
        start = end + 1
      }
    }
  }

  package static func put(_ text: StaticString) {
    _ = unsafe write(STDERR_FILENO, text.utf8Start, text.utf8CodeUnitCount)
  }

  private static func put(_ number: UInt64) {
    if number >= 10 { put(number / 10) }
    var digit = UInt8(number % 10) + 48
    _ = unsafe write(STDERR_FILENO, &digit, 1)
  }
}

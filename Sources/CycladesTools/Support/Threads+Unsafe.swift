import CycladesTransport
import Glibc
import Synchronization

/// Calls `body` on a thread of its own at the first SIGINT, SIGTERM or SIGHUP, instead of
/// terminating. An ignored SIGHUP, as under `nohup`, stays ignored.
///
/// The signal handler writes a byte to a pipe and a thread reads it, so `body` may do anything,
/// whichever threads there are and whatever they block.
package func onInterruption(_ body: @escaping @Sendable (Int32) -> Void) {
  var ends: [Int32] = [-1, -1]
  precondition(unsafe pipe(&ends) == 0, "cannot create a pipe: errno \(errno)")
  for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
  interruptionPipe.store(ends[1], ordering: .relaxed)
  for number in [SIGINT, SIGTERM, SIGHUP] where number != SIGHUP || !isHangupIgnored {
    signal(number) { number in
      var byte = UInt8(truncatingIfNeeded: number)
      _ = unsafe write(interruptionPipe.load(ordering: .relaxed), &byte, 1)
    }
  }
  let readEnd = ends[0]
  startThread {
    var byte: UInt8 = 0
    while unsafe read(readEnd, &byte, 1) < 0 && errno == EINTR {}
    body(Int32(byte))
  }
}

private let interruptionPipe = Atomic<Int32>(-1)

private var isHangupIgnored: Bool {
  var action = sigaction()
  unsafe sigaction(SIGHUP, nil, &action)
  return unsafe unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self)
    == unsafeBitCast(SIG_IGN, to: Int.self)
}

/// Keeps the process running when its terminal is closed.
package func ignoreHangup() { signal(SIGHUP, SIG_IGN) }

/// A value that is computed on a thread of its own.
package final class Background<Value: Sendable>: Sendable {
  private let result = Mutex<Result<Value, CommandFailure>?>(nil)

  init(_ body: @escaping @Sendable () throws(CommandFailure) -> Value) {
    startThread { [self] in
      do throws(CommandFailure) {
        let value = try body()
        result.withLock { $0 = .success(value) }
      } catch {
        result.withLock { $0 = .failure(error) }
      }
    }
  }

  /// The value, or `nil` while it is being computed; throws if the computation failed.
  func poll() throws(CommandFailure) -> Value? {
    try result.withLock { $0 }?.get()
  }
}

/// Starts a detached thread.
func startThread(_ body: @escaping @Sendable () -> Void) {
  precondition(startThread(name: "cyclades", body), "cannot start a thread")
}

/// Sleeps the calling thread.
package func pause(milliseconds: Int) { usleep(UInt32(milliseconds) * 1000) }

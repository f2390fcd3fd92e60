internal import CycladesTransport
import Glibc
import Synchronization

/// Ends the process if its job outlives a cancellation: a regular expression, a user's code or a
/// full pipe cannot be interrupted. The output then stays marked as unfinished, as after a kill.
final class CancellationDeadline: Sendable {
  private let isMet = Atomic(false)

  init(_ cancellation: JobCancellation) {
    _ = startThread(name: "deadline") { [self] in
      var lastRunning = ContinuousClock.now
      while !isMet.load(ordering: .acquiring) {
        if !cancellation.isCancelled { lastRunning = .now }
        if lastRunning.duration(to: .now) > .milliseconds(1800) {
          printToStandardError("the job was cancelled, and stopped without cleaning up")
          _exit(1)
        }
        usleep(20_000)
      }
    }
  }

  func meet() { isMet.store(true, ordering: .releasing) }
}

import CycladesReplicated
import CycladesTransport
import Glibc
import Synchronization

/// Holds a thread that has trapped until the reactors have recorded what it ran.
///
/// The other threads still run then. So a dying node commits the failure through the log, and a
/// method that does not trap pays nothing. Afterwards the crash takes its course.
enum ProcessCrash {
  struct Traps {
    /// Those whose tasks have trapped.
    fileprivate(set) var turns: [Turn] = []
    /// Also counts traps outside the task of any method.
    fileprivate(set) var count = 0
  }

  private struct State {
    var traps = Traps()
    /// By responder, how many traps it has dealt with.
    var handled: [ObjectIdentifier: Int] = [:]
  }

  private static let state = Lock(State())
  private static let flag = Atomic(false)
  private static let pollMicroseconds: UInt32 = 10_000
  /// Six seconds, in case a reactor waits for a lock of the trapped thread.
  private static let pollsMax = 600

  private static let isInstalled: Bool = {
    // The handler must not allocate, because its thread may hold the allocator's lock.
    state.withLock { $0.traps.turns.reserveCapacity(256) }
    _ = (Turn.current, isHandled)
    TrapReport.observe(trapped)
    return true
  }()

  static var hasTrapped: Bool { flag.load(ordering: .relaxed) }

  /// `nil` in a healthy process.
  static var traps: Traps? {
    guard hasTrapped else { return nil }
    // A copy, so that the handler's array stays unique.
    return state.withLock { Traps(turns: $0.traps.turns.map { $0 }, count: $0.traps.count) }
  }

  /// Registers a responder or reports its progress; `nil` removes it.
  static func setHandled(_ count: Int?, by responder: AnyObject) {
    _ = isInstalled
    let id = ObjectIdentifier(responder)
    state.withLock { $0.handled[id] = count }
  }

  private static var isHandled: Bool {
    state.withLock { state in state.handled.values.allSatisfy { $0 == state.traps.count } }
  }

  /// Runs in the signal handler.
  @Sendable private static func trapped() {
    let turn = Turn.current
    if let turn {
      turn.blame = .trapped
      TrapReport.put("\ncyclades: the method ")
      TrapReport.put(text: turn.method)
      TrapReport.put(" of the actor ")
      TrapReport.put(text: turn.actor.type)
      TrapReport.put("(\"")
      TrapReport.put(text: turn.actor.key)
      TrapReport.put("\") crashed.\n")
    }
    state.withLock {
      $0.traps.count += 1
      if let turn { $0.traps.turns.append(turn) }
    }
    flag.store(true, ordering: .relaxed)
    var polls = 0
    while !isHandled, polls < pollsMax {
      usleep(pollMicroseconds)
      polls += 1
    }
  }
}

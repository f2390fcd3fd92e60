import CycladesReplication
import CycladesStore
import CycladesTransport

/// Decides which commands of a reactor's clients are refused or held back before they start.
///
/// Commands are refused while memory or disk space is short. They are held back during CLIENT
/// PAUSE, and by the short write holds of backups and of `--keep-together`. Keys expire meanwhile.
final class Admission {
  /// What the cluster can run out of.
  enum Resource {
    case memory, disk
    /// The disk space that is kept for deletions.
    case diskReserve
  }

  /// Which commands are held back.
  enum Scope {
    /// Those that may change data, and those that Redis replicates.
    case writes
    /// All, including CLIENT UNPAUSE, as in Redis.
    case all
  }

  /// Whether anything is refused or held back: the one check that every command makes.
  private(set) var isRestricted = false
  /// The resource for lack of which commands that may need more are refused.
  var exhausted: Resource? { didSet { updateRestriction() } }

  /// The largest request that may add data. A larger one would not fit into an empty node.
  var requestBytesMax = Int.max

  private let clients: Clients
  private let reactor: Reactor
  private var pause: (scope: Scope, end: Instant, timer: Timer)? { didSet { updateRestriction() } }
  /// The timer that ends each write hold, by its owner.
  private var holds: [UInt64: Timer] = [:] { didSet { updateRestriction() } }

  init(_ clients: Clients) {
    self.clients = clients
    reactor = clients.cluster.reactor
  }

  /// Which commands are held back now.
  var heldBack: Scope? { pause?.scope ?? (holds.isEmpty ? nil : .writes) }

  /// Whether CLIENT PAUSE is in force.
  var isPaused: Bool { pause != nil }

  /// The number of clients that are being held back.
  var waitingCount: Int {
    heldBack == nil ? clients.throttle.waitingCount : clients.byAge.count(where: \.isHeldBack)
  }

  /// Whether a command is refused for lack of memory or disk space.
  func lacksSpace(for command: Command) -> Bool {
    guard exhausted == .diskReserve else {
      return exhausted != nil && command.flags.contains(.denyOOM)
    }
    if command.flags.contains(.readOnly) || ["flushall", "flushdb"].contains(command.name) {
      return false
    }
    return !command.flags.isDisjoint(with: [.denyOOM, .write, .script])
  }

  /// Rejects the current command with an OOM error. Returns false, like `ClientConnection.reject`.
  @discardableResult
  func rejectForSpace(_ client: ClientConnection) -> Bool {
    clients.statistics.counters.refusals += 1
    return client.reject { Refusals.outOf(exhausted, &$0) }
  }

  /// CLIENT PAUSE. A second pause makes the first neither shorter nor narrower.
  func pause(_ scope: Scope, for duration: Duration) {
    var (scope, end) = (scope, reactor.now + duration)
    if let pause {
      reactor.cancel(pause.timer)
      end = max(end, pause.end)
      if pause.scope == .all { scope = .all }
    }
    let timer = reactor.schedule(after: end - reactor.now) { [weak self] in self?.unpause() }
    pause = (scope, end, timer)
  }

  /// CLIENT UNPAUSE
  func unpause() {
    guard let timer = pause?.timer else { return }
    reactor.cancel(timer)
    pause = nil
    resumeClients()
  }

  /// Holds writes back, independently of CLIENT PAUSE. The time limit covers an owner that
  /// disappears.
  func hold(for owner: UInt64, atMost duration: Duration) {
    guard holds[owner] == nil else { return }
    holds[owner] = reactor.schedule(after: duration) { [weak self] in self?.endHold(for: owner) }
  }

  /// Ends a write hold; false if it had already timed out.
  @discardableResult
  func endHold(for owner: UInt64) -> Bool {
    guard let timer = holds.removeValue(forKey: owner) else { return false }
    reactor.cancel(timer)
    resumeClients()
    return true
  }

  private func resumeClients() {
    for client in clients.byAge where client.isHeldBack { client.resumeIfPossible() }
  }

  private func updateRestriction() { isRestricted = exhausted != nil || heldBack != nil }
}

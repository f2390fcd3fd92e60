import CycladesReplication
import CycladesStore
import CycladesTransport

/// Holds back clients until a node that has just started knows the current users.
///
/// The node may have missed an ACL change while it was down. If it cannot find out, and knows of no
/// such change ever, it still answers the commands that diagnose a cluster without quorum.
final class StartupGate {
  private let cluster: ClusterView
  private let stored: StoredUsersWatcher
  private var diagnosticsAt: Instant?
  /// Since when each connection's current command waits.
  private var waitingSince = ConnectionTable<Instant>()

  /// Long enough to hear from the peers that are up.
  private static let diagnosticsDelay = Duration.milliseconds(750)
  private static let pollInterval = Duration.milliseconds(10)
  private static let diagnostics: Set<String> = [
    "auth", "hello", "ping", "echo", "quit", "select", "time", "info", "role", "command",
    "sentinel", "readonly", "cyclades|status", "cluster|info", "cluster|nodes", "cluster|slots",
    "cluster|shards", "cluster|myid", "client|id", "client|setname", "client|setinfo",
    "config|get",
  ]

  init(_ cluster: ClusterView, stored: StoredUsersWatcher) {
    self.cluster = cluster
    self.stored = stored
  }

  func start() { diagnosticsAt = cluster.reactor.now + Self.diagnosticsDelay }

  func connectionClosed(_ client: ClientConnection) { waitingSince.remove(client.connection) }

  /// Returns `nil` if the current command may go on, false if it must wait, and true if it was
  /// refused.
  func intercept(_ command: Command, from client: ClientConnection) -> Bool? {
    let isDiagnostic =
      Self.diagnostics.contains(command.name)
      || Self.diagnostics.contains(command.fullName(client.lastSubcommand))
    // The secret does not depend on the users.
    if isDiagnostic, client.flags.contains(.hasSecret) { return nil }
    let since = waitingSince[client.connection] ?? cluster.reactor.now
    let deadline = max(since + cluster.configuration.timeout, diagnosticsAt ?? since)
    let (isOpen, isLate) = (isOpen(forDiagnostic: isDiagnostic), cluster.reactor.now >= deadline)
    let isWaiting = client.pausesForLookup(unless: isOpen || isLate) { resume in
      waitingSince.insert(cluster.reactor.now, for: client.connection)
      poll(forDiagnostic: isDiagnostic, until: deadline, resume)
    }
    if isWaiting { return false }
    waitingSince.remove(client.connection)
    if stored.isCurrent { client.flags.remove(.awaitsUsers) }
    if isOpen { return nil }
    client.reject { Refusals.noLeader(&$0) }
    // A client that knows only one server looks for another only when its connection closes.
    if client.port != .cluster { client.end() }
    return true
  }

  func isOpen(forDiagnostic isDiagnostic: Bool) -> Bool {
    stored.isCurrent
      || isDiagnostic && !stored.isInUse && diagnosticsAt.map { cluster.reactor.now >= $0 } == true
  }

  private func poll(
    forDiagnostic isDiagnostic: Bool, until deadline: Instant, _ resume: @escaping () -> Void
  ) {
    cluster.reactor.schedule(after: Self.pollInterval) { [weak self] in
      guard let self else { return }
      if isOpen(forDiagnostic: isDiagnostic) || cluster.reactor.now >= deadline { return resume() }
      poll(forDiagnostic: isDiagnostic, until: deadline, resume)
    }
  }
}

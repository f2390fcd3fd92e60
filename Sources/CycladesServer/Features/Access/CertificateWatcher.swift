import CycladesReplication
import CycladesTransport
import Logging

/// Logs an error when renewed TLS certificates cannot be loaded.
///
/// Connections go on with the previous ones, but those will expire, and the next start would fail.
final class CertificateWatcher: Feature {
  private let cluster: ClusterView
  private var lastProblem: String?
  private var loggedProblem: String?

  /// A problem is logged when two checks in a row find it: a certificate and its key are not
  /// replaced atomically.
  private static let interval = Duration.seconds(10)

  init(_ cluster: ClusterView) { self.cluster = cluster }

  private var identities: [TLS] {
    [cluster.configuration.tls, cluster.configuration.reactor.frameTLS].compactMap(\.self)
  }

  func start() {
    if cluster.share.index == 0, !identities.isEmpty { scheduleCheck() }
  }

  private func scheduleCheck() {
    cluster.reactor.schedule(after: Self.interval) { [weak self] in
      self?.check()
      self?.scheduleCheck()
    }
  }

  private func check() {
    let problem = identities.lazy.compactMap { $0.refresh() }.first
    defer { lastProblem = problem }
    guard let problem else { return loggedProblem = nil }
    guard problem == lastProblem, problem != loggedProblem else { return }
    loggedProblem = problem
    cluster.logger.error(
      "cannot load the renewed certificates; keeping the previous ones. Fix the files before a restart: \(problem)"
    )
  }
}

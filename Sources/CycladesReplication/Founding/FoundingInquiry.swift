package import CycladesPaxos
import CycladesPlanted
package import CycladesTransport
package import Logging

/// Asks a node's peers how to start with a blank data folder, before it takes part in anything.
///
/// `FoundingRule` decides, and `FoundingDriver` asks. This type runs them, and words their errors.
package struct FoundingInquiry: Sendable {
  /// Says in the application's terms how a running peer's settings differ, and what to do.
  package typealias Explanation = @Sendable (NodeID, Founding) -> String
  package typealias Completion = (Result<FoundingStart, ReplicationError>) -> Void

  let rule: FoundingRule
  let names: [NodeID: String]
  private var explain: Explanation = { _, _ in "check the cluster's name and the peers' addresses" }

  private var host: HostConfiguration { rule.host }

  /// The other nodes, in ascending order.
  var peers: [NodeID] { Set(host.peers.keys).union(names.keys).subtracting([host.node]).sorted() }

  private init?(_ host: HostConfiguration, _ mode: FoundingRule.Mode, _ names: [NodeID: String])
    throws(ReplicationError)
  {
    guard let incarnation = try HostConfiguration.incarnation(ofBlank: host.directory) else {
      return nil
    }
    rule = FoundingRule(host: host, mode: mode, incarnation: incarnation)
    self.names = names
  }

  /// For a configured founder; `nil` if it would found nothing, or has nobody to ask.
  ///
  /// - Parameter host: Names the node's whole data folder.
  package init?(
    founder host: HostConfiguration, names: [NodeID: String], explain: @escaping Explanation
  ) throws(ReplicationError) {
    guard !host.isJoining, !planted("foundsWithoutAsking"),
      host.groups.contains(where: { $0.members.contains(host.node) })
    else { return nil }
    try self.init(host, .configured, names)
    if peers.isEmpty, host.mayFound { return nil }
    self.explain = explain
  }

  /// For a node that finds out by itself whether it founds or joins; `nil` if its folder has data.
  package init?(automatic host: HostConfiguration, names: [NodeID: String]) throws(ReplicationError)
  {
    try self.init(host, .automatic, names)
  }

  /// For a joining node that does not know the founders. It asks every peer at least once.
  init(joining host: HostConfiguration, names: [NodeID: String], timeout: Duration) {
    rule = FoundingRule(host: host, mode: .joining(timeout: timeout), incarnation: 0)
    self.names = names
  }

  // MARK: Asking

  /// Asks on a thread of its own, until the node may start or must not, or the task is cancelled.
  package func ask(reactor options: ReactorConfiguration, logger: Logger)
    async throws(ReplicationError) -> FoundingStart
  {
    try await ProbeThread(options, logger, setUp(logger)).result().get()
  }

  /// The same for a caller that may block.
  package func askBlocking(reactor options: ReactorConfiguration, logger: Logger)
    throws(ReplicationError) -> FoundingStart
  {
    try ProbeThread(options, logger, setUp(logger)).blockingResult().get()
  }

  /// The same on a reactor that exists, as in a simulation.
  package func ask(
    on reactor: Reactor, resolver: NameResolver, logger: Logger,
    _ completion: @escaping Completion
  ) {
    FoundingDriver(
      self, resolver: resolver, reactor: reactor, logger: logger,
      completion: completion
    ).start()
  }

  private func setUp(_ logger: Logger) -> ProbeThread<Result<FoundingStart, ReplicationError>>.SetUp
  {
    { reactor, done in ask(on: reactor, resolver: NameResolver(reactor), logger: logger, done) }
  }

  // MARK: Messages

  /// As in "node 2 at db-2:7201 (connection refused)".
  func describe(_ peers: [NodeID], _ answers: [NodeID: FoundingRule.Answer]) -> String {
    peers.map { peer in
      let address = names[peer] ?? host.peers[peer].map { "\($0)" }
      let state =
        switch answers[peer] {
        case .rejected(let reason), .absent(let reason): reason
        case .told(let other): other.isRunning ? "it is running" : "it has not seen a leader yet"
        case nil: "it is not among the peers"
        }
      return "node \(peer)\(address.map { " at \($0)" } ?? "") (\(state))"
    }.joined(separator: ", ")
  }

  /// What the obstacle is, and what the operator can do about it.
  func explanation(of obstacle: FoundingRule.Obstacle, _ answers: [NodeID: FoundingRule.Answer])
    -> (problem: String, advice: String)
  {
    switch obstacle {
    case .rejected(let peer):
      let name = host.founders == nil ? "--cluster, --peers" : "`cluster`, `peers`"
      return (
        "\(describe([peer], answers)) rejects it, and may have the data of \"\(host.cluster)\"",
        "check \(name), and the secret or the certificates, on both nodes"
      )
    case .otherSettings(let peer):
      return (
        "node \(peer) already runs cluster \"\(host.cluster)\" with other settings",
        answers[peer]?.founding.map { explain(peer, $0) } ?? ""
      )
    case .otherSource(let reason): return ("cannot found the cluster with its peers", reason)
    case .unlisted(let peer):
      return host.omission(by: peer, from: answers[peer]?.founding?.replica?.founders ?? [])
    case .noCluster:
      let asked = peers.isEmpty ? "it has no peers" : describe(peers, answers)
      if case .joining = rule.mode {
        return (
          "is joining, but no peer told it the founders: \(asked)",
          "list a running member of the same `cluster` in `peers`, or set `founders`"
        )
      }
      let setting =
        host.founders == nil ? "--cluster-state new" : "CYCLADES_CLUSTER_STATE=new or `mayFound`"
      return (
        "may not found a cluster, but no peer runs \"\(host.cluster)\": \(asked)",
        "mount its volume at \(host.directory), or start the other nodes"
          + (host.mayFound ? "" : ". To found a new cluster, use \(setting)")
      )
    case .earlierFounders(let missing):
      return ("the founders \(describe(missing, answers)) have not started", FoundingWait.advice)
    }
  }

  func error(_ obstacle: FoundingRule.Obstacle, _ answers: [NodeID: FoundingRule.Answer])
    -> ReplicationError
  {
    let (problem, advice) = explanation(of: obstacle, answers)
    if case .joining = rule.mode {
      return ReplicationError(
        .notDone, "node \(host.node) \(problem) (not done: the replica did not start); \(advice)")
    }
    return ReplicationError(
      .badConfiguration,
      "node \(host.node) has an empty data folder, and \(problem) (not done: no second cluster was "
        + "founded); \(advice)")
  }
}

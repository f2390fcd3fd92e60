import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTesting
import CycladesTransport

/// An operator who adds, drains and removes nodes during the run, following the manual.
///
/// The operator sees only what `cyclades nodes` would show, which is stale and incomplete during
/// faults, and requests changes over connections that may break. It trusts what it sees: a node
/// reported to hold nothing is switched off at once, and its disk is deleted.
final class SimulatedOperator {
  /// The operator's intent for a node.
  private enum Intent {
    case notJoined
    case staying
    /// To be drained, and later brought back.
    case drainingBriefly
    /// To be drained, switched off and removed.
    case leaving
  }

  private unowned let cluster: NodeCluster
  private var intents: [Intent]
  /// Whether the operator only completes the changes that it has started.
  private var isFinishing = false
  /// The voters of each shard, as last seen.
  private var voters: [UInt32: Set<UInt32>] = [:]
  /// The nodes that were ever asked to drain. Such a request may take effect much later.
  private var askedToDrain: Set<Int> = []
  /// Whether all started changes were seen to complete.
  private(set) var isDone = false

  init(_ cluster: NodeCluster) {
    self.cluster = cluster
    intents = cluster.nodes.map { $0.exists ? .staying : .notJoined }
  }

  func start() {
    cluster.schedule(after: .milliseconds(Int64(cluster.random.uniform(20...300)))) {
      [unowned self] in
      poll()
      start()
    }
  }

  /// Call this after the cluster is healed and its scheduled actions are cleared.
  func finish() {
    isFinishing = true
    start()
  }

  private func poll() {
    let asked = cluster.someNode()
    // Do not ask a leaving node: it learns late that it holds nothing, and never that it was
    // removed.
    guard intents[asked] != .leaving, let report = survey(from: asked) else { return }
    countMoves(report)
    let isBusy = intents.indices.map { advance($0, report, by: asked) }.contains(true)
    if intents.count(where: { $0 == .staying || $0 == .drainingBriefly }) < cluster.options.nodes {
      return join(report)
    }
    if isFinishing {
      isDone = !isBusy
    } else if cluster.random.chance(250) {
      begin(report, by: asked)
    }
  }

  // MARK: Changes

  private func begin(_ report: StatusReport, by asked: Int) {
    let index = cluster.someNode()
    guard intents[index] == .staying, report.node(index) != nil else { return }
    let replacements = replacements(of: index, report)
    switch cluster.random.next() % 8 {
    case 0...2: join(report)
    case 3: cluster.ask("WEIGHT \(index + 1) \(cluster.random.uniform(25...300))", of: asked)
    case 4 where replacements.count >= cluster.options.nodes:
      intents[index] = .drainingBriefly
      askedToDrain.insert(index)
      cluster.ask("DRAIN \(index + 1)", of: asked)
    case 5 where cluster.options.hasFaults && canLose(report):
      cluster.statistics.losses += 1
      cluster.random.chance(500) ? lose(index) : wipe(index, report)
    default: if replacements.count >= cluster.options.nodes { intents[index] = .leaving }
    }
  }

  /// A node that has never joined, and is to join now.
  func takeUnusedNode() -> Int? {
    guard let index = intents.firstIndex(of: .notJoined) else { return nil }
    intents[index] = .staying
    cluster.statistics.joins += 1
    return index
  }

  private func join(_ report: StatusReport) {
    guard let index = takeUnusedNode() else { return }
    cluster.note("node \(index + 1) joins")
    cluster.add(index, peers: report.hosts)
  }

  private func lose(_ index: Int) {
    intents[index] = .leaving
    cluster.note("node \(index + 1) is lost permanently")
    cluster.decommission(index)
  }

  private func wipe(_ index: Int, _ report: StatusReport) {
    cluster.note("node \(index + 1) gets an empty disk")
    cluster.decommission(index)
    cluster.world.revive(index)
    cluster.add(index, peers: report.hosts)
  }

  /// Whether the cluster can lose and replace any one node. A real operator could not know this; it
  /// is the condition under which the cluster promises to survive.
  ///
  /// Drains that were each checked against a stale report can together leave a shard two replicas,
  /// so three nodes must be beyond their reach.
  private func canLose(_ report: StatusReport) -> Bool {
    cluster.statistics.losses == 0 && cluster.options.nodes >= 3 && cluster.isFounded
      && intents.indices.count { report.node($0) != nil && !askedToDrain.contains($0) } >= 3
      && intents.count { $0 != .leaving } > cluster.options.nodes
      && cluster.nodes.compactMap(\.store).flatMap(\.groups).allSatisfy { group in
        [group.membership, group.nextMembership].allSatisfy {
          $0?.members.count(where: \.kind.votes) ?? 3 >= 3
        }
      }
  }

  /// Takes the next step towards the intent for a node. Returns false if none is left.
  private func advance(_ index: Int, _ report: StatusReport, by asked: Int) -> Bool {
    let node = report.node(index)
    switch intents[index] {
    case .notJoined: return false
    case .staying:
      // A drain request may have arrived late.
      if node?.isDraining == true { cluster.ask("UP \(index + 1)", of: asked) }
      return node?.isDraining != false
    case .drainingBriefly:
      if isFinishing || cluster.random.chance(100) { intents[index] = .staying }
    case .leaving:
      // A removed node may reappear: its join request was in flight, or the node asked is stale.
      guard let node else { return cluster.nodes[index].exists }
      node.isDraining ? removeIfEmpty(index, report, by: asked) : drain(index, report, by: asked)
    }
    return true
  }

  private func drain(_ index: Int, _ report: StatusReport, by asked: Int) {
    let replacements = replacements(of: index, report)
    guard replacements.count >= cluster.options.nodes else { return }
    askedToDrain.insert(index)
    cluster.ask(
      index % 2 == 0 ? "DRAIN \(index + 1)" : "REPLACE \(index + 1) \(replacements.last! + 1)",
      of: asked)
  }

  private func removeIfEmpty(_ index: Int, _ report: StatusReport, by asked: Int) {
    guard report.held(by: UInt32(index + 1)) == (0, 0, 0), report.isConfirmed == true else {
      return
    }
    if cluster.nodes[index].exists {
      cluster.statistics.leaves += 1
      cluster.note("node \(index + 1) is reported empty and is switched off")
      cluster.decommission(index)
    }
    cluster.ask("REMOVE \(index + 1)", of: asked)
  }

  /// The other nodes that can take over a node's replicas.
  private func replacements(of index: Int, _ report: StatusReport) -> [Int] {
    intents.indices.filter {
      guard $0 != index, intents[$0] == .staying, let node = report.node($0) else { return false }
      return !node.isDraining && node.isAway != true
    }
  }

  // MARK: Status

  /// What `StatusReport.survey` would find; `nil` when the node does not answer.
  private func survey(from index: Int) -> StatusReport? {
    func fetch(_ index: Int) -> StatusReport? {
      cluster.nodes[index].isPaused ? nil : cluster.nodes[index].store?.status
    }
    guard var report = fetch(index) else { return nil }
    let others = report.nodes.filter { $0.id != report.node && $0.isConnected }
    report.correct(by: [report] + others.compactMap { fetch(Int($0.id) - 1) })
    return report
  }

  private func countMoves(_ report: StatusReport) {
    for shard in report.shards where shard.leader != nil {
      let now = Set(shard.members).subtracting(shard.learners ?? [])
      if let before = voters.updateValue(now, forKey: shard.id) {
        cluster.statistics.moves += now.subtracting(before).count
      }
    }
  }
}

extension StatusReport {
  /// The hosts that a joining node is given as seeds.
  fileprivate var hosts: [Int] { nodes.filter { !$0.peerAddress.isEmpty }.map { Int($0.id) - 1 } }

  /// The report's entry for the node on a host.
  fileprivate func node(_ index: Int) -> Node? { nodes.first { $0.id == index + 1 } }
}

import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTransport

/// Lets nodes come and go in the middle of everything else, as somebody would who follows the manual.
///
/// It knows what `cyclades nodes` would show, which is late and incomplete while things go wrong, and asks for
/// changes over connections that may break. What it was told it relies on: a node that is said to hold nothing is
/// switched off at once, and its disk is never seen again.
final class Steward {
  /// What is meant for a node.
  private enum Fate {
    case unborn
    case staying
    /// To be drained, and to get its share again.
    case resting
    /// To be drained, switched off and removed.
    case leaving
  }

  private unowned let cluster: NodeCluster
  private var fates: [Fate]
  /// Nothing new is begun, and what was is brought to its end.
  private var isFinishing = false
  /// Who voted in each shard when that was last seen.
  private var voters: [UInt32: Set<UInt32>] = [:]
  /// Whether all that was begun is seen to be done.
  private(set) var isDone = false

  init(_ cluster: NodeCluster) {
    self.cluster = cluster
    fates = cluster.nodes.map { $0.exists ? .staying : .unborn }
  }

  func start() {
    cluster.schedule(after: .milliseconds(Int64(cluster.random.uniform(20...300)))) {
      [unowned self] in
      look()
      start()
    }
  }

  /// To be called when all is healed, and nothing is scheduled any more.
  func finish() {
    isFinishing = true
    start()
  }

  private func look() {
    let asked = cluster.someNode()
    // One that leaves hears late that it holds nothing, and never that it is gone.
    guard fates[asked] != .leaving, let report = survey(from: asked) else { return }
    countMoves(report)
    let isBusy = fates.indices.map { follow($0, report, by: asked) }.contains(true)
    if fates.count(where: { $0 == .staying || $0 == .resting }) < cluster.options.nodes {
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
    guard fates[index] == .staying, report.node(index) != nil else { return }
    let heirs = heirs(of: index, report)
    switch cluster.random.next() % 8 {
    case 0...2: join(report)
    case 3: cluster.ask("WEIGHT \(index + 1) \(cluster.random.uniform(25...300))", of: asked)
    case 4 where heirs.count >= cluster.options.nodes:
      fates[index] = .resting
      cluster.ask("DRAIN \(index + 1)", of: asked)
    case 5 where cluster.options.hasFaults && canLose():
      cluster.statistics.losses += 1
      cluster.random.chance(500) ? lose(index) : wipe(index, report)
    default: if heirs.count >= cluster.options.nodes { fates[index] = .leaving }
    }
  }

  private func join(_ report: StatusReport) {
    guard let index = fates.firstIndex(of: .unborn) else { return }
    fates[index] = .staying
    cluster.statistics.joins += 1
    cluster.note("node \(index + 1) joins")
    cluster.add(index, peers: report.hosts)
  }

  private func lose(_ index: Int) {
    fates[index] = .leaving
    cluster.note("node \(index + 1) is lost for good")
    cluster.scrap(index)
  }

  private func wipe(_ index: Int, _ report: StatusReport) {
    cluster.note("node \(index + 1) gets an empty disk")
    cluster.scrap(index)
    cluster.world.revive(index)
    cluster.add(index, peers: report.hosts)
  }

  /// Whether any one node can be done without, and replaced. That is not the steward's to know: it is what the
  /// cluster promises to survive.
  private func canLose() -> Bool {
    cluster.statistics.losses == 0 && cluster.options.nodes >= 3
      && fates.count { $0 != .leaving } > cluster.options.nodes
      && cluster.nodes.compactMap(\.store).flatMap(\.groups).allSatisfy { group in
        [group.membership, group.nextMembership].allSatisfy {
          $0?.members.count(where: \.kind.votes) ?? 3 >= 3
        }
      }
  }

  /// Takes the next step towards a node's fate; false when none is left.
  private func follow(_ index: Int, _ report: StatusReport, by asked: Int) -> Bool {
    let node = report.node(index)
    switch fates[index] {
    case .unborn: return false
    case .staying:
      // A request to drain it may have been late.
      if node?.isDraining == true { cluster.ask("UP \(index + 1)", of: asked) }
      return node?.isDraining != false
    case .resting:
      if isFinishing || cluster.random.chance(100) { fates[index] = .staying }
    case .leaving:
      // One that is gone may still turn up: its wish to join was under way, or the asked node is behind.
      guard let node else { return cluster.nodes[index].exists }
      node.isDraining ? dismiss(index, report, by: asked) : drain(index, report, by: asked)
    }
    return true
  }

  private func drain(_ index: Int, _ report: StatusReport, by asked: Int) {
    let heirs = heirs(of: index, report)
    guard heirs.count >= cluster.options.nodes else { return }
    cluster.ask(
      index % 2 == 0 ? "DRAIN \(index + 1)" : "REPLACE \(index + 1) \(heirs.last! + 1)", of: asked)
  }

  private func dismiss(_ index: Int, _ report: StatusReport, by asked: Int) {
    guard report.held(by: UInt32(index + 1)) == (0, 0, 0), report.isConfirmed == true else {
      return
    }
    if cluster.nodes[index].exists {
      cluster.statistics.leaves += 1
      cluster.note("node \(index + 1) is said to hold nothing, and is switched off")
      cluster.scrap(index)
    }
    cluster.ask("REMOVE \(index + 1)", of: asked)
  }

  /// The other nodes that can take what one has.
  private func heirs(of index: Int, _ report: StatusReport) -> [Int] {
    fates.indices.filter {
      guard $0 != index, fates[$0] == .staying, let node = report.node($0) else { return false }
      return !node.isDraining && node.isAway != true
    }
  }

  // MARK: What it knows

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
  /// Where the nodes are that a newcomer is told of.
  fileprivate var hosts: [Int] { nodes.filter { !$0.peerAddress.isEmpty }.map { Int($0.id) - 1 } }

  /// What is said of the node on a host.
  fileprivate func node(_ index: Int) -> Node? { nodes.first { $0.id == index + 1 } }
}

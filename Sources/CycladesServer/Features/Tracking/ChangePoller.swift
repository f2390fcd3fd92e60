import CycladesPaxos
import CycladesStore

/// Follows the shards of which this node has no replica, in the ``ChangeJournal`` of their leaders.
final class ChangePoller {
  /// Gets the changed keys of followed shards; `nil` if some may have been missed.
  var onChanges: ([KeyChange]?) -> Void = { _ in }
  /// Called when it begins to follow a shard.
  var onFollow: () -> Void = {}

  private let cluster: ClusterView
  private let queries: ClusterQueries
  /// The node at which each shard is followed.
  private var sources: [UInt32: NodeID] = [:]
  private var positions: [NodeID: [UInt64]] = [:]
  private var pendingCount = 0
  private var waiters: [() -> Void] = []

  private static let timeout = ClusterQueries.Timeout(duration: .milliseconds(500))

  init(_ cluster: ClusterView, queries: ClusterQueries) {
    self.cluster = cluster
    self.queries = queries
  }

  /// Whether every later change in a shard will be reported, by this poller or by a replica.
  func covers(_ shard: Int) -> Bool {
    cluster.host.isHeld(UInt32(shard)) || sources[UInt32(shard)] != nil
  }

  /// Calls `done` after a poll that begins after this call.
  func catchUp(_ done: @escaping () -> Void) {
    waiters.append(done)
    poll()
  }

  /// Asks all leaders, unless a poll is under way.
  func poll() {
    guard pendingCount == 0 else { return }
    let remote = cluster.table.shards.map { UInt32($0) }.filter { !cluster.host.isHeld($0) }
    let peers = remote.isEmpty ? [] : queries.peers
    let led = Dictionary(grouping: remote) { cluster.host.leader(of: $0) }
    let leaders = peers.filter { led[$0] != nil }
    unfollow { shard, node in !leaders.contains(node) || led[node]?.contains(shard) != true }
    let round = exchange(&waiters, with: [])
    pendingCount = leaders.count
    if leaders.isEmpty { for done in round { done() } }
    for node in leaders {
      let question = ChangeJournal.Question(
        node: cluster.id, shards: led[node]!, positions: positions[node] ?? [])
      queries.ask([node], .changes, question.bytes, timeout: Self.timeout) { [self] answers in
        take(
          answers.sorted { $0.reactor < $1.reactor }.compactMap {
            ChangeJournal.Page($0.records, for: cluster.id)
          }, from: node)
        pendingCount -= 1
        guard pendingCount == 0 else { return }
        for done in round { done() }
        if !waiters.isEmpty { poll() }
      }
    }
  }

  private func take(_ pages: [ChangeJournal.Page], from node: NodeID) {
    positions[node] = pages.map(\.position)
    let shards = pages.flatMap(\.shards)
    unfollow { $1 == node && !shards.contains($0) }
    for page in pages where page.shards.contains(where: { sources[$0] != nil }) {
      onChanges(page.changes)
    }
    let count = sources.count
    for shard in shards { sources[shard] = node }
    if sources.count > count { onFollow() }
  }

  private func unfollow(_ isLost: (UInt32, NodeID) -> Bool) {
    guard sources.contains(where: isLost) else { return }
    sources = sources.filter { !isLost($0, $1) }
    onChanges(nil)
  }
}

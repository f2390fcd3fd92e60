import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging

/// Forks the groups that a reactor leads, one at a time in the whole cluster, until there are as many as the map
/// asks for.
///
/// No step is recorded but in the groups and the map, so after a failover the next leader continues:
///
/// 1. The parent drains the shards that are to leave, and logs the fork.
/// 2. Each of its replicas starts the new group from its own disk; see `ForkSeeder`.
/// 3. The new group's leader tells the map.
/// 4. Once that leader has answered a linearizable read, a quorum has the shards, and the parent releases them.
final class Forker {
  private let client: GroupClient
  private let tracker: MapTracker
  private let transfers: DrainedTransfers
  private let logger: Logger
  /// Since when this reactor has known of each group whose shards its parent has yet to release.
  private var formedAt: [UInt32: Instant] = [:]
  private var isSurveying = false
  /// Since when the map has asked for more groups.
  private var dueSince: Instant?
  /// The most data in a group, if that decides how evenly nodes fill, and otherwise.
  var groupBytesMax = (unevenNodes: 256 << 20, evenNodes: 4 << 30)

  /// Lets the slowest founder start the new group from the parent's state.
  private static let releaseDelay = Duration.seconds(1)
  /// Groups fork before they move, which copies less. But a fork may wait for any group's quorum.
  private static let moveDelayMax = Duration.seconds(30)

  init(_ client: GroupClient, _ tracker: MapTracker, _ transfers: DrainedTransfers, logger: Logger)
  {
    self.client = client
    self.tracker = tracker
    self.transfers = transfers
    self.logger = logger
  }

  private var host: ReplicaHost { client.host }
  private var now: Instant { host.reactor.now }

  private func machine(of group: UInt32) -> (any ForkingMachine)? {
    host.appMachine(of: group) as? any ForkingMachine
  }

  /// Whether a group's members must stay, because they are the founders of a fork or are to be.
  func holdsBack(_ group: UInt32) -> Bool {
    guard let machine = machine(of: group) else { return false }
    if !machine.forks.isEmpty { return true }
    guard let dueSince, now - dueSince < Self.moveDelayMax else { return false }
    return (tracker.groupCount..<tracker.groupTarget).contains {
      ShardLayout.parent(of: UInt32($0)) == group
    }
  }

  func tick() {
    let (count, target) = (tracker.groupCount, tracker.groupTarget)
    dueSince = count < target ? dueSince ?? now : nil
    for group in host.held.map({ UInt32($0) }) where host.ballot(leading: group) != nil {
      guard let machine = machine(of: group) else { continue }
      if group >= count {
        tracker.submit(.noteGroups(Int(group) + 1))
        continue
      }
      let shards = machine.shardRuns
      // It serves those of another group only if a recovery has taken it back to before their fork.
      for own in shards
      where own.shard > group && own.shard < count
        && ShardLayout.parent(of: UInt32(own.shard)) == group
      {
        release(UInt32(own.shard), from: group)
      }
      guard count < target else {
        requestGroups(
          forBytes: shards.reduce(0) { $0 + ($1.hasLeft ? 0 : $1.machine.liveByteCount) })
        continue
      }
      // The new group's snapshot needs room.
      if ShardLayout.parent(of: UInt32(count)) == group, host.diskPressure == .normal,
        shards.contains(where: { $0.shard == count && !$0.hasLeft })
      {
        transfers.fork(UInt32(count), from: group)
      }
    }
    // A snapshot is of a whole group, so only forks let that peer have the shards that are intact.
    if host.runStatus.lacksRunForPeer {
      tracker.request(
        .groups(atLeast: client.settings.shards),
        cause: "because a lost run keeps a node from catching up")
    }
    let reactorCount = host.configuration.share.count
    if reactorCount > 1, tracker.isConfirmed, tracker.map[host.configuration.node] != nil {
      let forNodes = client.settings.groupCount(forNodes: tracker.map.nodes.count { !$0.isLeaving })
      tracker.request(
        .groups(atLeast: forNodes * ShardLayout.powerOfTwo(atLeast: reactorCount)),
        cause: "for this node's reactors")
    }
  }

  private func requestGroups(forBytes byteCount: Int) {
    let count = tracker.groupCount
    let isUneven =
      tracker.map.nodes.count { !$0.isLeaving } > client.settings.replicationFactor
      && count < tracker.evenGroupCount
    let isLarge =
      isUneven
      ? byteCount > groupBytesMax.unevenNodes || host.runStatus.diskLevel > .normal
      : byteCount > groupBytesMax.evenNodes
    if isLarge {
      tracker.request(
        .groups(atLeast: ShardLayout.powerOfTwo(atLeast: count + 1)), cause: "because one is large")
    }
  }

  private func release(_ group: UInt32, from parent: UInt32) {
    let since = formedAt[group] ?? now
    formedAt[group] = since
    guard now - since >= Self.releaseDelay, !exchange(&isSurveying, with: true) else { return }
    client.survey([group]) { [self] reports in
      isSurveying = false
      guard reports[group] != nil,
        host.propose(own: GroupCommand.release(group).encoded, in: parent)
      else { return }
      formedAt[group] = nil
      logger.info("forked a group", metadata: ["group": "\(parent)", "new.group": "\(group)"])
    }
  }
}

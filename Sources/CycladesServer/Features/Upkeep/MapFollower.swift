import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Keeps the cluster map of a node that has no replica of it. In a cluster of more than 32 nodes, only
/// the five voters have one.
///
/// The map's leader announces each new epoch, and the others fetch the whole map. They also ask at long
/// intervals, because announcements can be lost.
final class MapFollower: Feature {
  private let cluster: ClusterView
  private var announcedEpoch: UInt64 = 0
  private var fetchedAt: Instant?
  private var isFetching = false
  private var isStopped = false

  private static let interval = Duration.milliseconds(100)
  private static let pollInterval = Duration.seconds(10)

  init(_ cluster: ClusterView) { self.cluster = cluster }

  var noticeKinds: [NoticeKind] { [.mapEpoch] }

  func start() {
    if cluster.rebalancer != nil { tick() }
  }

  func release() { isStopped = true }

  /// `| kind u8 | epoch u64 |`
  func receive(_ notice: RawSpan, from peer: NodeID) {
    cluster.latestEpoch = max(
      cluster.latestEpoch, notice.littleEndianInteger(at: 1, as: UInt64.self) ?? 0)
  }

  private func tick() {
    if isStopped { return }
    let map = cluster.map
    if let map, map.isLarge, map.epoch > announcedEpoch, cluster.rebalancer?.leadsMap == true {
      announcedEpoch = map.epoch
      var notice = Reply()
      notice.append(NoticeKind.mapEpoch.rawValue)
      notice.append(littleEndian: map.epoch)
      cluster.host.notify(notice.bytes.rawSpan)
    }
    if map?.isLarge == true || !cluster.host.isHeld(cluster.mapGroup), !isFetching {
      let isDue = fetchedAt.map { cluster.reactor.now - $0 >= Self.pollInterval } ?? true
      if isDue || map?.epoch ?? 0 < max(cluster.latestEpoch, 1) { fetch(after: map?.epoch ?? 0) }
    }
    cluster.reactor.schedule(after: Self.interval) { [weak self] in self?.tick() }
  }

  private func fetch(after epoch: UInt64) {
    isFetching = true
    cluster.read(Array(String(epoch).utf8), from: cluster.mapGroup) { [weak self] outcome, reply in
      guard let self else { return }
      isFetching = false
      guard outcome == .done else { return }
      fetchedAt = cluster.reactor.now
      guard let snapshot = RESPReader.strings(reply.rawSpan).first else { return }
      var map =
        cluster.rebalancer?.fetchedMap
        ?? ClusterMap(founders: [], shardCount: cluster.configuration.shards)
      if (try? map.restore(snapshot.rawSpan)) != nil { cluster.rebalancer?.fetchedMap = map }
    }
  }
}

import CycladesPaxos
import CycladesTransport
import Logging

/// Repairs damaged runs: from their parity, or else with a peer's copy. A peer that has merged the run
/// sends the larger one, which replaces all that it covers.
final class RunRepairs {
  private struct Repair {
    /// Of the file when its parity failed. It changes if an operator copies the run back.
    let fileSize: Int?
    var askAt: UInt64 = 0
    var askCount = 0
    /// When the run counts as lost, unless a copy is arriving.
    var lostAt: UInt64 = 0
  }

  private unowned let store: RunStore
  private unowned let host: ReplicaHost
  private var repairs: [SnapshotID: Repair] = [:]
  /// One file is checked at a time.
  private var isChecking = false

  private static let askInterval: UInt64 = 200_000_000
  private static let waitMax: UInt64 = 30_000_000_000
  /// The cause may have passed.
  private static let recheckInterval: UInt64 = 60_000_000_000

  init(_ store: RunStore, _ host: ReplicaHost) {
    self.store = store
    self.host = host
  }

  func tick(_ now: UInt64) {
    let damaged = store.ids { $0.health != .intact }
    repairs = repairs.filter { damaged.contains($0.key) }
    for id in damaged {
      guard let repair = repairs[id], now < repair.lostAt + Self.recheckInterval,
        repair.fileSize == (try? Files.size(of: host.folder.path(of: id)))
      else {
        if !isChecking, !store.transfers.isFetching(id) { check(id) }
        continue
      }
      if now >= repair.askAt { askPeer(for: id, now) }
    }
  }

  private func check(_ id: SnapshotID) {
    let run = store.runs(id)[0]
    let path = host.folder.path(of: id)
    let check = RunCheck(id, run.info, path: path, cluster: host.cluster)
    isChecking = true
    host.reactor.offload("runs") { () -> (isRepaired: Bool, index: RunIndex?, isDamaged: Bool) in
      let isRepaired = (try? FileParity.repair(path)) == true
      var check = check
      guard check.step(byteCount: .max) else { return (false, nil, true) }
      return (isRepaired, check.isFinished ? Run.readIndex(of: run.info, at: path) : nil, false)
    } done: { [weak self] isRepaired, index, isDamaged in
      guard let self, !host.isStopping else { return }
      isChecking = false
      if let index {
        if isRepaired {
          host.logger.warning("repaired a damaged run", metadata: ["path": "\(path)"])
        }
        return store.add(run, of: Int(id.group), index: index)
      }
      guard isDamaged else { return }
      host.logger.error(
        "a run is damaged or missing; fetching it from another replica",
        metadata: ["path": "\(path)"])
      if repairs.isEmpty {
        host.scrubRuns()
        host.siblings?.scrubRuns()
      }
      repairs[id] = Repair(fileSize: try? Files.size(of: path), lostAt: host.now + Self.waitMax)
    }
  }

  private func askPeer(for id: SnapshotID, _ now: UInt64) {
    let shard = Int(id.group)
    guard var repair = repairs[id], let replica = store.owners(of: shard).first?.replica else {
      return
    }
    defer { repairs[id] = repair }
    repair.askAt = now + Self.askInterval
    guard store.transfers.mayRepair(shard) else { return repair.lostAt = now + Self.waitMax }
    let peers = replica.core.schedule.newest.members.map(\.id).filter { $0 != host.node }
    if peers.isEmpty || now >= repair.lostAt {
      for run in store.runs(id) where run.health == .damaged { run.health = .lost }
    }
    if peers.isEmpty { return }
    repair.askCount += 1
    var header = SnapshotID(runWithSeal: id.lastSeal!, of: shard)
      .header(.snapshotPull, index: 0, cluster: host.cluster, node: host.node)
    host.send(&header, RawSpan(), to: peers[repair.askCount % peers.count])
  }

  /// Fetches a run that a peer offers, if it replaces a damaged one.
  func consider(_ info: RunInfo, of shard: Int, from peer: NodeID) {
    guard let (replica, machine) = store.owners(of: shard).first,
      !host.snapshots.isReceiving(replica.index), store.transfers.mayRepair(shard),
      let positions = machine.runs.positions(coveredBy: info),
      machine.runs.all[positions].contains(where: { $0.health != .intact })
    else { return }
    store.transfers.repair(with: info, of: shard, from: peer) { [unowned host, unowned store] run in
      store.adopt(run, of: shard)
      host.logger.notice(
        "replaced a damaged run", metadata: ["shard": "\(shard)", "peer": "\(peer)"])
    }
  }
}

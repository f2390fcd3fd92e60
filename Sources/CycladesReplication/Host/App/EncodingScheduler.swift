import CycladesPaxos
import CycladesTransport

/// Has the replicas of a group take turns to encode its large state, so that a quorum keeps its
/// processors, memory and disks for commands. It also runs the digests of such states.
///
/// A node announces that it is encoding, and the other members wait for that to end. Each then waits
/// a little longer, by its rank. This is only a hint: no guarantee depends on it.
final class EncodingScheduler {
  private struct Wait {
    let since: UInt64
    var quietSince: UInt64
    var askedAt: UInt64
  }

  private unowned let host: ReplicaHost
  private var waits: [Int: Wait] = [:]
  private var isDigesting = false
  /// By group, the last digest whose measurement was started.
  private var measured: [Int: any DetachedDigest] = [:]

  /// In nanoseconds: long enough for the announcement of the previous rank to arrive.
  private static let rankDelay: UInt64 = 250_000_000
  /// A node with many shards may always have a peer that is encoding.
  private static let waitMax: UInt64 = 60_000_000_000
  /// A wait that nothing has asked about for this long has ended otherwise.
  private static let waitTimeout: UInt64 = 2_000_000_000

  init(_ host: ReplicaHost) { self.host = host }

  var isBusy: Bool { isDigesting || host.snapshots.isWritingLargeState }

  /// Whether this node may begin to encode a group's large state. Ask at every tick until it may.
  func takeTurn(_ replica: Group) -> Bool {
    let now = host.now
    var wait = Wait(since: now, quietSince: now, askedAt: now)
    if let known = waits[replica.index], now - known.askedAt < Self.waitTimeout { wait = known }
    let members = replica.core.schedule.newest.members.map(\.id)
    let isQuiet = !members.contains {
      $0 == host.node ? isBusy : host.appAnnouncement(of: $0)?.isEncoding == true
    }
    // The leader goes last, so that it audits only digests which the followers have.
    let rank = members.count {
      $0 != host.node && (replica.leads || $0 < host.node && $0 != replica.core.leader)
    }
    wait.askedAt = now
    if !isQuiet { wait.quietSince = now }
    let isTurn =
      isQuiet && now - wait.quietSince >= UInt64(rank) * Self.rankDelay
      || now - wait.since >= Self.waitMax && !isBusy
    waits[replica.index] = isTurn ? nil : wait
    return isTurn
  }

  /// Starts the work for the groups with a pending digest, and removes those that have none.
  func tick(digesting groups: inout Set<Int>) {
    for group in groups.sorted() {
      guard let replica = host.member(group), let app = replica.app, let digest = app.pendingDigest
      else {
        groups.remove(group)
        measured[group] = nil
        if let failure = host.member(group)?.app?.failure { host.halt(failure) }
        continue
      }
      if app.needsMeasurement, measured[group] !== digest {
        measured[group] = digest
        host.reactor.offload("digest") { digest.measure() }
      }
      guard takeTurn(replica) else { continue }
      isDigesting = true
      host.reactor.offload("digest") {
        digest.compute()
      } done: { [weak self] in
        self?.isDigesting = false
      }
    }
  }
}

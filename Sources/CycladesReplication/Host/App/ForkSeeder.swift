package import CycladesPaxos
import CycladesTransport
import Logging

/// Starts this node's replicas of the groups that its other replicas have forked.
///
/// To its new group, the state of a `Fork` is a snapshot like a peer's. A node that misses it gets one from
/// the group's leader.
final class ForkSeeder: SnapshotWriterOwner {
  private struct Seeding {
    let fork: Fork
    /// Set once its runs are in this folder.
    var written: (state: SnapshotAssembly.State, writer: SnapshotWriter)?
  }

  private unowned let host: ReplicaHost
  private var seedings: [Int: Seeding] = [:]
  private var retryAt: UInt64 = 0
  /// When a peer first addressed each forked group that has no replica here.
  private var heardAt: [Int: UInt64] = [:]

  private static let retryInterval: UInt64 = 1_000_000_000
  /// How long such a group waits for its fork to be applied here. It would otherwise fetch what this node has.
  private static let patience: UInt64 = 300_000_000

  init(_ host: ReplicaHost) { self.host = host }

  func isSeeding(_ group: Int) -> Bool { seedings[group] != nil }

  func stop() {
    for seeding in exchange(&seedings, with: [:]).values { seeding.written?.writer.cancel() }
  }

  /// Whether a forked group should ask its peers for its state.
  func hasMissedFork(of group: Int) -> Bool {
    let since = heardAt[group] ?? host.now
    heardAt[group] = since
    return !isSeeding(group) && host.now - since >= Self.patience
  }

  /// Offers the seeds of this reactor's replicas to the reactors of their groups.
  func tick() {
    for group in host.held {
      guard let replica = host.member(group), let machine = replica.forking else { continue }
      for fork in machine.forks where fork.isFounded(by: host.node, withFolder: host.incarnation) {
        let owner = host.configuration.share.owner(of: fork.group)
        let isOwn = owner == host.configuration.share.index
        guard !replica.isStateSuspect, replica.rebuild == nil, !isOwn || wants(fork) else {
          continue
        }
        let seed = machine.seed(of: fork)
        if seed.runs.contains(where: { $0.run.path == nil }) { continue }
        if isOwn { begin(seed) } else { host.siblings?.pass(seed, to: owner) }
      }
    }
  }

  private func lacksState(of fork: Fork) -> Bool {
    let group = Int(fork.group)
    return !host.isStopping && host.storage.forgotten[group] < fork.slot
      && host.replicas[group].map { !$0.isLeaving && $0.core.canInstall(through: fork.slot) }
        != false
      && !host.storage.isDropping(group)
  }

  private func wants(_ fork: Fork) -> Bool {
    let group = Int(fork.group)
    return !isSeeding(group) && host.now >= retryAt && lacksState(of: fork)
      && !host.snapshots.isReceiving(group)
  }

  func begin(_ seed: ForkSeed) {
    guard wants(seed.fork) else { return }
    let group = Int(seed.fork.group)
    host.snapshots.cancelReceiving(group)
    seedings[group] = Seeding(fork: seed.fork)
    host.reactor.offload("fork") { [folder = host.folder.path] in
      Result { () throws(ReplicationError) in try seed.linkRuns(into: folder) }
    } done: { [weak self] runs in
      guard let self, isSeeding(group) else { return }
      do throws(ReplicationError) { try write(seed, runs: runs.get()) } catch { fail(group, error) }
    }
  }

  private func write(_ seed: ForkSeed, runs: [NamedRun]) throws(ReplicationError) {
    let (fork, group) = (seed.fork, Int(seed.fork.group))
    for named in runs { host.runs?.keep(named, in: fork.group) }
    let state = try seed.state(in: host.makeMachine(group), runs: runs)
    var head = state.head
    head.runs = runs
    let id = SnapshotID(group: fork.group, slot: fork.slot, number: max(1, host.reactor.random()))
    let writer = try SnapshotWriter(
      id, head, state.machine.snapshot(), cluster: host.cluster, node: host.node,
      folder: host.folder, reactor: host.reactor, owner: self)
    seedings[group]?.written = (state, writer)
  }

  func written(_ snapshot: StoredSnapshot) {
    let group = Int(snapshot.id.group)
    guard let seeding = seedings.removeValue(forKey: group), let state = seeding.written?.state
    else { return }
    guard lacksState(of: seeding.fork), let replica = host.member(group) ?? host.addReplica(group)
    else { return (try? Files.remove(snapshot.path)) ?? () }
    host.snapshots.install(state, snapshot, into: replica)
  }

  func notWritten(_ id: SnapshotID, _ error: ReplicationError) { fail(Int(id.group), error) }

  private func fail(_ group: Int, _ error: ReplicationError) {
    seedings[group] = nil
    retryAt = host.now + Self.retryInterval
    host.logger.warning(
      "cannot start a forked group; retrying", metadata: ["group": "\(group)", "error": "\(error)"])
  }
}

extension ReplicaHost {
  /// Takes the seed of a fork from another reactor of this node.
  package func received(_ seed: ForkSeed) { app?.forks.begin(seed) }

  /// The voters of a group that this node leads, each with its data folder; `nil` while they change.
  package func foundersOfFork(from group: UInt32) -> [Member]? {
    guard let replica = member(Int(group)), replica.leads, !replica.withCore({ $0.isChanging })
    else { return nil }
    let founders = replica.core.schedule.current.members.filter(\.kind.votes).map { member in
      let recorded = member.id == node ? incarnation : folder.identity.peers[member.id] ?? 0
      let known = member.incarnation == 0 ? recorded : member.incarnation
      return Member(id: member.id, incarnation: known, kind: member.kind)
    }
    // One that this node has never met cannot have the state.
    let met = founders.filter { $0.incarnation != 0 }
    // The leader is elected first, so that the fork moves no work.
    return 2 * met.count > founders.count
      ? met.filter { $0.id == node } + met.filter { $0.id != node } : nil
  }

  /// Proposes a command in the next slot of a group that this node leads. Unlike a `write`, it is not sent
  /// to a later leader, and has no reply. False if that is not possible now.
  @discardableResult package func propose(own command: [UInt8], in group: UInt32) -> Bool {
    defer { storage.flush() }
    return member(Int(group))?.propose(own: command) ?? false
  }
}

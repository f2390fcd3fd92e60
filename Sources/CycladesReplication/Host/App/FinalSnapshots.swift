import CycladesPaxos
import CycladesTransport
import Logging

/// Stops a host so that its next start replays nothing, whichever release of the app that runs.
///
/// Followers first apply what they have accepted, because the leader may have acknowledged it. Then
/// the host stops serving, so that the states stand still, and each gets a snapshot.
final class FinalSnapshots: SnapshotWriterOwner {
  private unowned let host: ReplicaHost
  /// `nil` once the host has stopped.
  private var completions: [() -> Void]? = []
  private var queue: [Int] = []
  private var retried: Set<Int> = []
  private var writers: [SnapshotID: SnapshotWriter] = [:]

  private static let writersMax = 8
  private static let pollInterval = Duration.milliseconds(2)

  /// Begins to stop the host.
  init(_ host: ReplicaHost) {
    self.host = host
    let accepted = host.held.compactMap(host.member).map { (group: $0.index, slot: $0.core.last) }
    let deadline = host.now + host.configuration.effectiveTiming.electionTimeout
    host.reactor.schedule(after: .zero) { [self] in catchUp(to: accepted, until: deadline) }
  }

  func whenStopped(_ completion: @escaping () -> Void) {
    if completions?.append(completion) == nil { completion() }
  }

  private func catchUp(to accepted: [(group: Int, slot: Slot)], until deadline: UInt64) {
    // It has failed meanwhile.
    if host.isStopping { return complete() }
    let lagging = accepted.filter { group, slot in
      host.member(group).map { $0.core.leader != nil && $0.core.applied < slot } ?? false
    }
    guard lagging.isEmpty || host.now >= deadline else {
      host.reactor.schedule(after: Self.pollInterval) { [self] in
        catchUp(to: lagging, until: deadline)
      }
      return
    }
    host.stopServing()
    queue = host.held.filter(needsSnapshot)
    writeNext()
  }

  private func needsSnapshot(_ group: Int) -> Bool {
    guard let replica = host.member(group), replica.app != nil else { return false }
    // A divergence is resolved by replaying the log.
    return !replica.isHalted && !replica.core.hasOpenDivergence
      && replica.core.applied > host.snapshots.covered(group)
  }

  private func writeNext() {
    while writers.count < Self.writersMax, let group = queue.popLast() {
      guard let replica = host.member(group), let app = replica.app else { continue }
      let id = SnapshotID(
        group: replica.id, slot: replica.core.applied, number: max(1, host.reactor.random()))
      // A cancelled snapshot of the same slot may still be writing to its file.
      let name = SnapshotFormat.name(group: id.group, slot: id.slot) + SnapshotFormat.unfinished
      try? Files.remove(host.folder.path + "/" + name)
      do {
        try host.folder.write(replica.machine.namedRuns, of: group)
        writers[id] = try SnapshotWriter(
          id, replica.snapshotHead, app.checkedSnapshot(), cluster: host.cluster, node: host.node,
          folder: host.folder, reactor: host.reactor, owner: self)
      } catch {
        report(error, id)
      }
    }
    guard writers.isEmpty else { return }
    host.storage.stop()
    complete()
  }

  func written(_ snapshot: StoredSnapshot) {
    writers[snapshot.id] = nil
    writeNext()
  }

  func notWritten(_ id: SnapshotID, _ error: ReplicationError) {
    writers[id] = nil
    // The cancelled snapshot may have removed this one's file as its own.
    if retried.insert(Int(id.group)).inserted {
      queue.append(Int(id.group))
    } else {
      report(error, id)
    }
    writeNext()
  }

  private func report(_ error: ReplicationError, _ id: SnapshotID) {
    host.logger.error(
      "cannot write a snapshot before stopping; the next start replays the log",
      metadata: ["group": "\(id.group)", "error": "\(error)"])
  }

  private func complete() {
    for completion in completions.take() ?? [] { completion() }
  }
}

package import CycladesPaxos

/// A group that begins with a part of another group's state.
///
/// The parent keeps that part, unchanged, until the new group has a quorum. So each of its replicas can
/// start the new group from its own disk, also after a restart or a catch-up by snapshot.
package struct Fork: Sendable {
  package let group: UInt32
  /// The slot and the log time of the parent's entry, from which the new log continues.
  package let slot: Slot
  package let logTime: UInt64
  package let founders: [Member]

  package init(group: UInt32, slot: Slot, logTime: UInt64, founders: [Member]) {
    self.group = group
    self.slot = slot
    self.logTime = logTime
    self.founders = founders
  }

  func isFounded(by node: NodeID, withFolder incarnation: UInt64) -> Bool {
    founders.contains { $0.id == node && $0.incarnation == incarnation }
  }
}

/// A machine that gives parts of its state to new groups.
package protocol ForkingMachine: MultiShardMachine {
  /// Those whose state it still keeps.
  var forks: [Fork] { get }
  func seed(of fork: Fork) -> ForkSeed
}

/// A copy of the state with which the group of a `Fork` begins. Any reactor may use it.
package struct ForkSeed: Sendable {
  let fork: Fork
  let runs: [NamedRun]
  private let fill: @Sendable (any StateMachine) -> Void

  /// - Parameter fill: Gives the state to a new machine.
  package init(
    _ fork: Fork, runs: [ShardRuns], fill: @escaping @Sendable (any StateMachine) -> Void
  ) {
    self.fork = fork
    self.runs = runs.flatMap { own in
      own.machine.runs.all.map { NamedRun(shard: own.shard, run: $0) }
    }
    self.fill = fill
  }

  /// The runs as files of a data folder. Those of another reactor's folder get a hard link. It blocks.
  func linkRuns(into folder: String) throws(ReplicationError) -> [NamedRun] {
    var linked: [NamedRun] = []
    for named in runs {
      let path = folder + "/" + SnapshotFormat.name(SnapshotID(named, in: fork.group))
      guard let source = named.run.path else {
        // It is written with the snapshot.
        let run = Run(named.run.info, index: try? named.run.index(), image: named.run.image)
        linked.append(NamedRun(shard: named.shard, run: run))
        continue
      }
      guard source != path else {
        linked.append(named)
        continue
      }
      let isPresent = try Files.ifPresent(Files.link(source, to: path, in: folder)) != nil
      let run = Run(named.run.info)
      run.attach(
        to: path, index: isPresent && named.run.health == .intact ? try? named.run.index() : nil)
      linked.append(NamedRun(shard: named.shard, run: run))
    }
    if zip(runs, linked).contains(where: { $0.run !== $1.run }) { try Files.syncFolder(folder) }
    return linked
  }

  /// - Parameters:
  ///   - machine: A new machine of the group.
  ///   - runs: From `linkRuns`.
  func state(in machine: any StateMachine, runs: [NamedRun]) throws(ReplicationError)
    -> SnapshotAssembly.State
  {
    fill(machine)
    let schedule = MembershipSchedule(current: Membership(number: 0, members: fork.founders))
    var state = SnapshotAssembly.State(
      machine: machine, head: SnapshotHead(logTime: fork.logTime, schedule: schedule))
    try state.install(runs)
    return state
  }
}

/// The part of a machine that owns the runs of one shard.
///
/// The files of runs are named by shard and not by group, so a fork leaves them as they are.
package struct ShardRuns {
  package let shard: Int
  package let machine: any RunMachine
  /// Whether a fork has given the shard to another group. Its runs are kept, but not merged.
  package let hasLeft: Bool

  package init(shard: Int, machine: any RunMachine, hasLeft: Bool = false) {
    self.shard = shard
    self.machine = machine
    self.hasLeft = hasLeft
  }
}

/// A machine that holds several shards. Any other `RunMachine` holds the shard with its group's ID.
package protocol MultiShardMachine: AnyObject {
  /// In ascending order.
  var shardRuns: [ShardRuns] { get }
}

/// A run as a snapshot names it.
struct NamedRun: Sendable {
  /// `nil` for the only shard of a group.
  var shard: Int?
  var run: Run
}

extension StateMachine {
  package func shardRuns(in group: Int) -> [ShardRuns] {
    if let machine = self as? any MultiShardMachine { return machine.shardRuns }
    return (self as? any RunMachine).map { [ShardRuns(shard: group, machine: $0)] } ?? []
  }

  var namedRuns: [NamedRun] {
    guard let machine = self as? any MultiShardMachine else {
      return (self as? any RunMachine)?.runs.all.map { NamedRun(run: $0) } ?? []
    }
    return machine.shardRuns.flatMap { own in
      own.machine.runs.all.map { NamedRun(shard: own.shard, run: $0) }
    }
  }
}

package import CycladesReplication
package import CycladesState

extension SeededFolder {
  /// Which groups the restored shards begin in.
  package func layout(ofShards count: Int) -> ShardLayout {
    ShardLayout(shardCount: count, groupCount: min(count, foundedGroupCount))
  }

  /// Stores one of `groups`, given the machines of its shards.
  ///
  /// - Parameter beforeEach: Is called for each shard, and may end the restore.
  package func write<State>(
    _ group: Int, _ layout: ShardLayout, appVersion: Int, beforeEach: () throws -> Void,
    shard: @escaping (UInt32) -> TypedMachine<State>
  ) throws {
    let machine: any StateMachine =
      hasForkedGroups
      ? ShardGroup(UInt32(group), layout, appVersion: appVersion, shard: shard)
      : shard(UInt32(group))
    for own in machine.shardRuns(in: group) {
      try beforeEach()
      try mergeRuns(of: own, in: group)
    }
    try write(group, runsOf: machine) { try machine.snapshot().readAll($0) }
  }
}

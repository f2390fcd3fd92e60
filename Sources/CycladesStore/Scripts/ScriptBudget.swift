internal import CycladesStateMachine

/// The limits of scripts from cluster version 3. They decide what replicas apply, so only tests
/// change them.
struct ScriptLimits {
  /// About fifteen seconds, and what Redis does in four or more.
  var steps: UInt64 = 1_500_000_000
  /// A script may use as much memory as its shard has room for, within these bounds.
  var memoryBytes = (256 << 20)...(2 << 30)
  /// How much a script may add to the keys and values, even if its node has room for more.
  var growthBytes = 4 << 30
}

/// What is left to a script, or to all scripts of a transaction.
struct ScriptBudget {
  var steps: UInt64
  /// The memory of messages and keyspace events, which are held back until the end. It is counted
  /// on every replica, whether it records them or not.
  var heldBytes = 0
  /// The size of the keys and values after the first write.
  var startBytes: UInt64?
}

/// Divides a pipeline into calls, of which a shard gets one at a time.
///
/// A shard may refuse a call and accept the next one, so a retry would reorder calls that are in flight
/// together. Consecutive reads, or consecutive writes, therefore share a large ``CallGroup``, which is
/// retried as a whole.
struct PipelinePlan {
  private struct Step {
    let shards: [Int]
    /// A command that cannot share a call, or else those of a group.
    var call: Call?
    var members: [SmallCommand] = []
    var byteCount = 0
  }

  private let topology: Topology
  private var batch = Inbox.Batch()
  private var planned: [Step] = []
  /// By shard, the position of its last step, if that is a group.
  private var openGroups: [Int: Int] = [:]

  /// Small enough not to delay other clients of the shard for long.
  private static let membersMax = 512
  private static let groupBytesMax = 256 << 10
  private static let commandBytesMax = 64 << 10

  init(_ topology: Topology) { self.topology = topology }

  /// The calls in the pipeline's order, each with the positions of its shards in the topology.
  var steps: [(call: Call, shards: [Int])] {
    planned.map { ($0.call ?? call(of: $0.members), $0.shards) }
  }

  /// Adds a command to a group. Returns false if it cannot share a call.
  mutating func group(_ command: StoreCommand, _ table: CommandTable, for caller: Caller) -> Bool {
    guard command.wordCount <= CallGroup.wordsMax,
      let route = table.smallRoute(command, bytesMax: Self.commandBytesMax),
      case let shard = topology.shardIndex(of: route.slot), shard >= 0
    else { return false }
    batch.append(command, route, for: caller, isLocal: false)
    let member = batch.commands[batch.commands.count - 1]
    if openGroups[shard].map({ admits(member, to: $0) }) != true {
      openGroups[shard] = planned.count
      planned.append(Step(shards: [shard]))
    }
    let open = openGroups[shard]!
    planned[open].members.append(member)
    planned[open].byteCount += member.range.count
    return true
  }

  private func admits(_ member: SmallCommand, to step: Int) -> Bool {
    planned[step].members[0].isWrite == member.isWrite
      && planned[step].members.count < Self.membersMax
      && planned[step].byteCount < Self.groupBytesMax
  }

  /// Adds a command with a call of its own. One without keys is ordered with all shards.
  mutating func append(_ command: StoreCommand, _ route: Route, for caller: Caller) {
    var shards = topology.shards.indices.filter {
      route.slots?.overlaps(topology.shards[$0].slots) == true
    }
    if shards.isEmpty { shards = Array(topology.shards.indices) }
    for shard in shards { openGroups[shard] = nil }
    planned.append(Step(shards: shards, call: Self.call(command, route, for: caller)))
  }

  private func call(of members: [SmallCommand]) -> Call {
    if members.count > 1 { return Call(members, in: batch.bytes) }
    let only = members[0]
    return Self.call(StoreCommand(only, in: batch.bytes), only.route, for: only.caller)
  }

  private static func call(_ command: StoreCommand, _ route: Route, for caller: Caller?) -> Call {
    let call = Call(command, route)
    call.caller = caller
    call.isPipelined = true
    return call
  }
}

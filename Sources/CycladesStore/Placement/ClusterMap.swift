package import CycladesStateMachine
package import CycladesRing

/// The cluster's membership and desired placement: the state machine of one small group, beside
/// those of the shards, that every node replicates or follows.
///
/// Each change of the nodes recomputes where the shards should be (``plan``), starting from the
/// previous plan so that little moves. The map does not say where the shards actually are: each
/// shard's own log decides that, and its leader works towards the plan step by step. Slot ownership
/// is also decided in the shards' logs, and only recorded here.
///
/// Commands are lines of text, applied in log order. They are idempotent: a change that changes
/// nothing also replies OK.
///
///     join 4 10.0.0.4:7300 z1  adds a node, with its peer address and optional zone
///     drain 4                  it should hold nothing
///     up 4                     it should hold its share again
///     weight 4 250             its share, in hundredths of the usual
///     replace 2 4              4 takes over the weight of 2, and 2 is drained
///     away 4                   it was unreachable for long: re-replicate its shards
///     back 4                   it is reachable again
///     remove 4                 it is gone for good; only after `drain`
///     split 3 16 3584          shard 3 should hand its slots from 3584 on to 16, a spare one
///     moved 16                 shard 16 has its slots
///     cancel 3                 shard 3 should keep its slots, unless it is too late for that
///     kept 16 0                it has, and 16 is spare again; with the round of the split
///     origin 8241              sets the cluster ID, once
///     version 2                every node requires this cluster version: shards may use it
///
/// The map also holds the function libraries, which every node needs. They follow the command after
/// a zero byte, in the format of FUNCTION DUMP.
///
///     functions replace        adds libraries, replacing those of the same names
///     functions append         adds libraries; fails if a name exists
///     functions flush          replaces all libraries
///     functions delete name    removes a library
///
/// From cluster version 3 it holds the users that ACL commands have changed.
///
///     users name old new ...   replaces definitions, if they are still the old ones
package struct ClusterMap: StateMachine, Sendable, Equatable {
  /// A node of the cluster.
  package struct Node: Sendable, Equatable {
    /// The node's ID.
    package var id: UInt32
    /// Its peer address; empty until the node has announced it.
    package var address = ""
    /// Its share of the shards, in hundredths of the usual.
    package var weight: UInt32 = 100
    /// Whether it is being drained, and should hold no shards.
    package var isDraining = false
    /// Whether it was unreachable for so long that its shards should be re-replicated elsewhere.
    package var isAway = false
    /// Its failure zone. The replicas of a shard are spread over zones. Empty means a zone of its
    /// own.
    package var zone = ""

    /// Whether shards may be planned on it.
    var isEligible: Bool { !isDraining && !isAway && weight > 0 }
  }

  /// The eligible nodes that must remain for an unreachable one to be replaced. With fewer, its
  /// shards would lose replicas.
  package static let eligibleMin = 3

  /// The nodes, sorted by ID.
  package private(set) var nodes: [Node]
  /// The ring of the nodes that may hold shards; `nil` if none may. It is derived from the nodes,
  /// so snapshots omit it.
  package private(set) var ring: Ring?
  /// Where the shards should be. While no node may hold any, they stay where they are.
  package internal(set) var plan: ShardMap
  /// The plan for the original shards alone. `plan` is derived from it, so snapshots store only
  /// this.
  private var founding: ShardMap
  /// The splits that are done or in progress.
  package internal(set) var splits: [SlotTable.Split] = []
  /// Which shard owns which slots.
  package internal(set) var table: SlotTable
  /// `nil` unless shards are, or have been, automatic.
  package internal(set) var layout: ShardLayout?
  /// The round of the next split: the number of splits whose cancellation is complete, and of merges.
  package internal(set) var round: UInt32 = 0
  /// The function libraries for FCALL.
  package private(set) var functions = FunctionLibraries()
  /// The users that ACL commands have defined, changed or deleted.
  package private(set) var users = StoredUsers()
  /// The cluster ID: a random number that distinguishes clusters of the same name. It is `nil`
  /// until the nodes have agreed on one.
  package private(set) var origin: UInt64?
  /// The cluster version: the highest that all nodes supported at one time. It never falls.
  package private(set) var version = ClusterVersion.v1
  /// How many changes led to this map.
  package private(set) var epoch: UInt64 = 0

  /// The most nodes a cluster may have; 32 below cluster version 5.
  package static let nodesMax = 1000
  /// Up to this many nodes, all are members of the map's group. Beyond it only the voters are.
  package static let membersMax = 32
  package static let votersMax = 5
  /// The replication factor of a shard, given enough nodes.
  package static let replicas = 3

  /// The map of a new cluster.
  ///
  /// - Parameters:
  ///   - founders: the IDs of the initial nodes, the same on all of them.
  ///   - shardCount: the number of shards, from 1 to 16384.
  package init(founders: [UInt32], shardCount: Int) {
    nodes = Set(founders).sorted().map { Node(id: $0) }
    founding = ShardMap(members: Array(repeating: [], count: shardCount))
    plan = founding
    table = SlotTable(foundingCount: shardCount)
    replan()
  }

  /// The node with an ID.
  package func node(_ id: UInt32) -> Node? { nodes.first { $0.id == id } }

  /// The digest of ``ring``, in hexadecimal digits.
  package var ringDigest: String? { ring.map { String($0.digest, radix: 16) } }

  // MARK: The plan

  private mutating func replan() {
    ring = makeRing()
    if let layout {
      guard let ring else { return }
      return plan = ShardMap(
        table, spares: layout.shards.filter(table.isSpare), replicas: Self.replicas, ring: ring,
        after: plan)
    }
    founding = planned(splits: []) ?? founding
    place()
  }

  /// Adds the shards that were split off to the plan.
  private mutating func place() {
    plan = splits.contains(where: \.isDone) ? planned(splits: splits) ?? founding : founding
  }

  private func planned(splits: [SlotTable.Split]) -> ShardMap? {
    guard let ring else { return nil }
    return try? ShardMap(
      shardCount: founding.shardCount, replicas: Self.replicas, ring: ring, after: founding,
      splits: splits)
  }

  /// `nil` if no node is eligible, or if a corrupt snapshot produced nodes that no command could
  /// have.
  private func makeRing() -> Ring? {
    let eligible = nodes.filter(\.isEligible).map {
      Member(id: String($0.id), weight: Double($0.weight) / 100, zone: $0.zone)
    }
    return eligible.isEmpty ? nil : try? ShardMap.ring(of: eligible)
  }

  /// Whether a command was returned because of a split that has since been cancelled. Later
  /// commands may have executed by now, so this one no longer may.
  package func isOvertaken(_ command: ReturnedCommand) -> Bool {
    round > command.round
      && !splits.contains {
        $0.source == command.shard && $0.slot <= command.slot.rawValue && $0.round <= command.round
      }
  }

  /// Whether a node could be removed without any shard losing a replica.
  package func canSpare(_ id: UInt32) -> Bool {
    nodes.count { $0.isEligible && $0.id != id } >= Self.eligibleMin
  }

  /// The voting members of the map's group: the first few nodes that are neither draining nor away.
  /// From cluster version 5 they are taken from the zones in turn, once all have announced theirs.
  package func voters(atMost count: Int = 5) -> [UInt32] {
    let staying = nodes.filter { !$0.isDraining && !$0.isAway }
    let candidates = staying.isEmpty ? nodes : staying
    guard version.has(.largeClusters), candidates.count > count,
      !candidates.contains(where: \.address.isEmpty)
    else {
      return candidates.prefix(count).map(\.id)
    }
    var taken: [String: Int] = [:]
    let ranked = candidates.map { node in
      defer { if !node.zone.isEmpty { taken[node.zone, default: 0] += 1 } }
      return (taken[node.zone] ?? 0, node.id)
    }
    return ranked.sorted(by: <).prefix(count).map(\.1).sorted()
  }

  /// Whether the nodes that do not vote on the map fetch it, instead of replicating it.
  package var isLarge: Bool { nodes.count > Self.membersMax }

  /// The number of nodes that may hold shards.
  package var eligibleCount: Int { nodes.count(where: \.isEligible) }

  // MARK: The state machine

  /// Applies a command; appends `+OK` or an error as RESP.
  package mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    let (line, libraries) = Self.parts(of: command)
    let words = line.split(separator: " ")
    do {
      var changed = self
      if words.first == "functions" {
        try changed.changeFunctions(words, libraries)
      } else if words.first == "users", version.has(.replicatedUsers) {
        try changed.users.apply(words.dropFirst())
      } else if Self.layoutCommands.contains(words.first ?? ""), version.has(.automaticShards) {
        try changed.changeLayout(words)
      } else {
        try changed.perform(words)
      }
      if changed != self {
        if changed.splits != splits || changed.layout != layout { changed.updateTable() }
        changed.replan()
        changed.epoch += 1
        self = changed
      }
      reply.appendOK()
    } catch {
      reply.appendError("ERR \(error.message)")
    }
  }

  /// The command that installs function libraries.
  package static func command(
    for libraries: [FunctionLibrary], _ policy: FunctionLibraries.RestorePolicy
  ) -> [UInt8] {
    Array("functions \(policy)".utf8) + [0] + FunctionLibraries.dump(of: libraries)
  }

  /// Splits bytes at the first zero into text and an optional dump.
  private static func parts(of bytes: RawSpan) -> (text: String, dump: [UInt8]?) {
    let parts = [UInt8](copying: bytes).split(
      separator: 0, maxSplits: 1, omittingEmptySubsequences: false)
    return (
      String(decoding: parts[0], as: UTF8.self), parts.count > 1 ? Array(parts[1]) : nil
    )
  }

  private mutating func changeFunctions(
    _ words: [Substring], _ dump: [UInt8]?
  ) throws(StoreError) {
    if words.count == 3, words[1] == "delete" { return try functions.delete(String(words[2])) }
    guard words.count == 2, let dump,
      let policy = FunctionLibraries.RestorePolicy(rawValue: String(words[1]))
    else { throw StoreError(.badPlacement, "unknown change of the functions") }
    try functions.restore(try FunctionLibraries.libraries(in: dump, version: version), policy)
  }

  private func failure(_ error: MapError) -> StoreError {
    StoreError(.badPlacement, error.message(for: version))
  }

  private mutating func perform(_ words: [Substring]) throws(StoreError) {
    if ["split", "moved", "cancel", "kept"].contains(words.first) {
      return try changeSplits(words)
    }
    if words.first == "origin" {
      guard words.count == 2, let number = UInt64(words[1]), number > 1, origin ?? number == number
      else { throw failure(.badOrigin) }
      origin = number
      return
    }
    if words.first == "version", words.count == 2, let number = UInt32(words[1]) {
      let raised = ClusterVersion(rawValue: number)
      // What a library registers may depend on the Redis version that it sees. A replica that
      // restores a snapshot loads it by the new rules too.
      if raised > version, raised.has(.redis74Scripts) {
        try? functions.reload(functions.all.map(\.code), at: raised)
      }
      version = max(version, raised)
      return
    }
    guard words.count >= 2, let id = UInt32(words[1]), id > 0 else {
      throw failure(.missingNodeID)
    }
    if words[0] == "join", (3...4).contains(words.count) {
      return try join(id, String(words[2]), zone: words.count == 4 ? String(words[3]) : "")
    }
    guard let index = nodes.firstIndex(where: { $0.id == id }) else {
      throw StoreError(.badPlacement, "there is no node \(id)")
    }
    switch (words[0], words.count) {
    case ("drain", 2): nodes[index].isDraining = true
    case ("up", 2): nodes[index].isDraining = false
    case ("weight", 3):
      guard let weight = UInt32(words[2]), weight <= 10_000 else {
        throw failure(.badWeight)
      }
      nodes[index].weight = weight
    case ("away", 2):
      guard nodes[index].isAway || canSpare(id) else {
        throw failure(.tooFewNodes(id: id))
      }
      nodes[index].isAway = true
    case ("back", 2): nodes[index].isAway = false
    case ("replace", 3):
      guard let by = UInt32(words[2]), by != id,
        let successor = nodes.firstIndex(where: { $0.id == by })
      else { throw failure(.badReplacement(id: words[2])) }
      if nodes[index].isDraining { return }
      nodes[successor].weight = nodes[index].weight
      nodes[successor].isDraining = false
      nodes[index].isDraining = true
    case ("remove", 2):
      guard nodes[index].isDraining, nodes.count > 1 else {
        throw failure(.notDrained(id: id))
      }
      nodes.remove(at: index)
    default: throw StoreError(.badPlacement, "unknown change '\(words[0])' of the nodes")
    }
  }

  private mutating func changeSplits(_ words: [Substring]) throws(StoreError) {
    let numbers = words.dropFirst().compactMap { UInt32($0).map(Int.init) }
    switch (words[0], numbers.count == words.count - 1 ? numbers.count : 0) {
    case ("split", 3) where layout == nil:
      try begin(
        SlotTable.Split(source: numbers[0], target: numbers[1], slot: numbers[2], round: round))
    // With a layout, targets are used again, so a late command must name its round.
    case ("moved", 2) where layout != nil:
      guard
        let index = splits.firstIndex(where: { $0.target == numbers[0] && $0.round == numbers[1] })
      else { return }
      splits[index].isDone = true
    case ("moved", 1) where layout == nil:
      guard let index = splits.firstIndex(where: { $0.target == numbers[0] }) else {
        throw StoreError(.badPlacement, "no shard is being split into shard \(numbers[0])")
      }
      (splits[index].isDone, splits[index].isCancelled) = (true, false)
    case ("cancel", 1):
      guard let index = splits.firstIndex(where: { $0.source == numbers[0] && !$0.isDone }) else {
        throw StoreError(.badPlacement, "shard \(numbers[0]) is not being split")
      }
      splits[index].isCancelled = true
    case ("kept", 2):
      let index = splits.firstIndex {
        $0.isCancelled && $0.target == numbers[0] && $0.round == numbers[1]
      }
      guard let index else { return }
      splits.remove(at: index)
      round += 1
    default: throw failure(.badArguments(change: words[0]))
    }
  }

  private mutating func begin(_ new: SlotTable.Split) throws(StoreError) {
    guard max(new.source, new.target, new.slot) < KeySlot.count else {
      throw StoreError(.badPlacement, "shards and slots are numbers below 16384")
    }
    // A request based on a stale map may name a target that is taken, or a slot that has left the
    // source.
    guard !splits.contains(where: { $0.target == new.target }),
      !splits.contains(where: { $0.source == new.source && !$0.isDone })
    else { throw StoreError(.badPlacement, "shard \(new.source) is being split already") }
    guard table.slots(of: new.source).dropFirst().contains(new.slot), new.target >= plan.shardCount,
      table.slots(of: new.target).isEmpty
    else {
      throw failure(.badSplit(new))
    }
    splits.append(new)
  }

  private mutating func join(
    _ id: UInt32, _ address: String, zone: String
  ) throws(StoreError) {
    guard address.utf8.count <= 256, zone.utf8.count <= 64 else {
      throw StoreError(.badPlacement, "an address has at most 256 bytes, a zone 64")
    }
    if let index = nodes.firstIndex(where: { $0.id == id }) {
      nodes[index].address = address
      nodes[index].zone = zone
      return
    }
    let limit = version.has(.largeClusters) ? Self.nodesMax : Self.membersMax
    guard nodes.count < limit else {
      throw StoreError(.badPlacement, "a cluster has at most \(limit) nodes")
    }
    nodes.append(Node(id: id, address: address, zone: zone))
    nodes.sort { $0.id < $1.id }
  }

  /// Replies with the epoch. A node reads its own copy of the map, and can wait until that has
  /// reached this epoch. A query that is an earlier epoch, in decimal, gets a snapshot as a bulk string.
  package func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    if let known = query.unsigned, known < epoch { return reply.appendBulk(encoded) }
    reply.appendInteger(Int64(epoch))
  }

  // MARK: Snapshots

  /// The map as lines of text, in one part: the nodes, then the members of each shard. Function
  /// libraries, if any, follow after a zero byte.
  package func snapshot() -> any SnapshotSource { WholeSnapshot(encoded) }

  /// The one part of a snapshot.
  package var encoded: [UInt8] {
    var lines = ["map \(epoch)" + (origin.map { " \($0)" } ?? "")]
    for node in nodes {
      let flags = (node.isDraining ? 1 : 0) | (node.isAway ? 2 : 0)
      lines.append("\(node.id) \(node.weight) \(flags) \(node.address) \(node.zone)")
    }
    for shard in 0..<founding.shardCount {
      lines.append("shard \(founding.members(of: shard).joined(separator: " "))")
    }
    for split in splits {
      let state = split.isDone ? 1 : split.isCancelled ? 2 : 0
      lines.append(
        "split \(split.source) \(split.target) \(split.slot) \(state)"
          + (split.round > 0 ? " \(split.round)" : ""))
    }
    if round > 0 { lines.append("round \(round)") }
    if version.has(.recordedVersion) { lines.append("version \(version.rawValue)") }
    if let line = users.line { lines.append(line) }
    if let layout { lines.append(layout.line(with: plan)) }
    let text = Array(lines.joined(separator: "\n").utf8)
    return functions.all.isEmpty ? text : text + [0] + functions.dump
  }

  /// Restores the map from a snapshot.
  ///
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  package mutating func restore(_ part: RawSpan) throws {
    let (text, dump) = Self.parts(of: part)
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    func popNumber(_ prefix: String) -> UInt32? {
      guard let line = lines.dropFirst().last, line.hasPrefix(prefix),
        let number = UInt32(line.dropFirst(prefix.count))
      else { return nil }
      lines.removeLast()
      return number
    }
    var (layout, storedPlan) = (ShardLayout?.none, plan)
    if lines.count > 1, lines[lines.count - 1].hasPrefix(ShardLayout.linePrefix) {
      layout = try ShardLayout(line: lines.removeLast(), plan: &storedPlan)
    }
    var users = StoredUsers()
    if lines.count > 1, lines[lines.count - 1].hasPrefix(StoredUsers.linePrefix) {
      users = try StoredUsers(line: lines.removeLast())
    }
    let version = popNumber("version ")
    let round = popNumber("round ")
    let head = lines[0].split(separator: " ")
    // The origin is missing until the nodes have agreed on one.
    guard (2...3).contains(head.count), head[0] == "map", let epoch = UInt64(head[1]),
      head.count == 2 || UInt64(head[2]) != nil
    else {
      throw StoreError(.badPlacement, "the cluster map snapshot has an invalid header")
    }
    let shards = lines.filter { $0.hasPrefix("shard ") }
    let splitLines = lines.filter { $0.hasPrefix("split ") }
    let splits = try splitLines.map { line in
      let fields = line.split(separator: " ").dropFirst().compactMap { Int($0) }
      guard (4...5).contains(fields.count),
        let round = UInt32(exactly: fields.count > 4 ? fields[4] : 0)
      else {
        throw StoreError(.badPlacement, "the cluster map snapshot has an invalid line: '\(line)'")
      }
      return SlotTable.Split(
        source: fields[0], target: fields[1], slot: fields[2], round: round, isDone: fields[3] == 1,
        isCancelled: fields[3] == 2)
    }
    let nodes = try lines.dropFirst().dropLast(shards.count + splits.count).map { line in
      // Builds before the first release wrote four fields, without a zone.
      let fields = line.split(separator: " ", maxSplits: 4, omittingEmptySubsequences: false)
      guard fields.count >= 4, let id = UInt32(fields[0]), let weight = UInt32(fields[1]),
        let flags = UInt8(fields[2]), flags < 4
      else {
        throw StoreError(.badPlacement, "the cluster map snapshot has an invalid line: '\(line)'")
      }
      return Node(
        id: id, address: String(fields[3]), weight: weight, isDraining: flags & 1 != 0,
        isAway: flags & 2 != 0, zone: fields.count > 4 ? String(fields[4]) : "")
    }
    let members = shards.map { $0.split(separator: " ").dropFirst().map(String.init) }
    guard [0, plan.shardCount].contains(members.count), !members.contains([]),
      members.joined().allSatisfy({ UInt32($0) != nil })
    else {
      throw StoreError(
        .badPlacement,
        "the cluster map snapshot lists \(members.count) shards, but "
          + "\(plan.shardCount) with valid node IDs were expected")
    }
    var functions = FunctionLibraries()
    let clusterVersion = version.map(ClusterVersion.init) ?? .v1
    if let dump { try functions.reload(try FunctionLibraries.codes(in: dump), at: clusterVersion) }
    self.epoch = epoch
    origin = head.count == 3 ? UInt64(head[2]) : nil
    self.functions = functions
    self.users = users
    self.nodes = nodes
    self.splits = splits
    self.round = round ?? 0
    self.version = clusterVersion
    self.layout = layout
    updateTable()
    // Builds before the first release stored no plan, and derived it from the nodes.
    if members.isEmpty { return replan() }
    ring = makeRing()
    founding = ShardMap(members: members)
    if layout == nil { place() } else { plan = storedPlan }
  }
}

extension ClusterMap: VersionedMachine {
  package var versionNumber: UInt32 { version.rawValue }

  package func switchCommand(to version: UInt32) -> [UInt8] { Array("version \(version)".utf8) }
}

import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesState

/// What all nodes of a sharded cluster must agree on, and can never change.
struct ShardSettings {
  var shards: Int
  var replicationFactor: Int
  /// Sorted.
  let founders: [NodeID]
  /// Whether the shards begin in few `ShardGroup`s, which fork. Otherwise each has the group with its ID.
  private(set) var sharesGroups: Bool

  static let shardsMax = 1024
  static let replicationFactorMax = 9
  private static let formats = ReplicatedConfiguration.shardedFormats

  init(shards: Int, replicationFactor: Int, founders: [NodeID], sharesGroups: Bool = false) {
    self.shards = shards
    self.replicationFactor = replicationFactor
    self.founders = Set(founders).sorted()
    self.sharesGroups = sharesGroups
    // The founders are so many, or the shards so few, that no fork is left to come.
    if foundingGroupCount == shards { self.sharesGroups = false }
  }

  /// The same settings for a cluster that was founded with or without shared groups.
  func with(sharedGroups: Bool) -> ShardSettings {
    ShardSettings(
      shards: shards, replicationFactor: replicationFactor, founders: founders,
      sharesGroups: sharedGroups)
  }

  /// The settings of a data folder; `nil` if it is not that of a sharded state.
  init?(fingerprint: UInt64, founders: [NodeID]) {
    guard Self.formats.contains(fingerprint >> 32) else { return nil }
    self.init(
      shards: Int(fingerprint & 0xffff), replicationFactor: Int(fingerprint >> 16 & 0xffff),
      founders: founders)
    sharesGroups = fingerprint >> 32 == Self.formats.upperBound
  }

  /// For `HostConfiguration.initialState`, which the folder stores and the handshake compares.
  var fingerprint: UInt64 {
    let format = sharesGroups ? Self.formats.upperBound : Self.formats.lowerBound
    return format << 32 | UInt64(replicationFactor << 16 | shards)
  }

  /// The settings of a peer; `nil` if it does not run a sharded state.
  init?(_ announcement: ReplicaAnnouncement) {
    let suffix = announcement.suffix
    guard let fingerprint = suffix.rawSpan.littleEndianInteger(as: UInt64.self) else { return nil }
    self.init(fingerprint: fingerprint, founders: announcement.founders)
  }

  /// What this node says in its handshakes.
  func announcement(isEstablished: Bool) -> [UInt8] {
    var suffix = Reply()
    suffix.append(littleEndian: fingerprint)
    return ReplicaAnnouncement(
      founders: founders, hasSeenLeader: isEstablished, suffix: suffix.bytes
    ).encoded
  }

  /// The group of the map, which follows those of the shards.
  var mapGroup: UInt32 { UInt32(shards) }

  var foundingMap: ShardMap { ShardMap(founders: founders, replicationFactor: replicationFactor) }

  /// All founders start in the map's group, so that the handshake and the folder cover their list.
  var groups: [GroupConfiguration] {
    var members = plan(for: foundingMap).members
    members[shards] += founders.filter { !members[shards].contains($0) }
    let layout = foundingLayout
    return (0...mapGroup).map { id in
      let first = id == mapGroup ? id : layout.group(of: id)
      var group = GroupConfiguration(id: id, members: members[Int(first)])
      group.isForked = first != id
      return group
    }
  }

  private var foundingGroupCount: Int { groupCount(forNodes: founders.count) }
  var foundingLayout: ShardLayout {
    ShardLayout(shardCount: shards, groupCount: foundingGroupCount)
  }

  /// The fewest groups that give each node a replica. It also gives the founding groups, so it can never change.
  func groupCount(forNodes count: Int) -> Int {
    guard sharesGroups else { return shards }
    let factor = max(1, replicationFactor)
    return min(shards, ShardLayout.powerOfTwo(atLeast: (count + factor - 1) / factor))
  }

  /// The groups that a map knows to exist.
  func layout(in map: ShardMap) -> ShardLayout {
    ShardLayout(
      shardCount: shards, groupCount: min(shards, max(foundingGroupCount, map.groupCount ?? 0)))
  }

  /// The number of groups once all forks that are due have happened.
  func groupTarget(in map: ShardMap) -> Int {
    let forNodes = groupCount(forNodes: map.nodes.count { !$0.isLeaving })
    return min(shards, max(layout(in: map).groupCount, map.wantedGroupCount ?? 0, forNodes))
  }

  /// Whether one node can lead so much of a cluster that its shards share entries, syncs and messages.
  func mayGatherLeaders(among nodes: [ShardMap.Node]) -> Bool {
    nodes.count { !$0.isLeaving } < 2 * replicationFactor
  }

  /// - Parameter nodes: Replaces those of the map.
  func plan(for map: ShardMap, nodes: [ShardMap.Node]? = nil) -> ShardPlan {
    var plan = ShardPlan(
      nodes ?? map.nodes, shards: shards, replicationFactor: replicationFactor,
      sharedGroups: sharesGroups ? groupTarget(in: map) : nil)
    guard mayGatherLeaders(among: map.nodes) else { return plan }
    if case .gathered(let hub) = map.leaders
      ?? (sharesGroups ? .gathered(on: nil) : .spread(until: .max))
    {
      plan.gatherLeaders(on: hub.map { NodeID($0) }, among: nodes ?? map.nodes)
    }
    return plan
  }

  func shard(of key: String) -> Int { key.shard(among: shards) }

  /// A group as errors and logs name it.
  func name(of group: UInt32) -> String {
    group == mapGroup ? "the list of nodes" : "\(sharesGroups ? "group" : "shard") \(group)"
  }

  func validate() throws(ReplicationError) {
    let fields = [
      ("`shards`", shards, Self.shardsMax),
      ("`replicationFactor`", replicationFactor, Self.replicationFactorMax),
      ("the number of `founders`", founders.count, Membership.limit),
    ]
    for (name, value, limit) in fields where !(1...limit).contains(value) {
      throw ReplicationError(
        .badConfiguration, "\(name) is \(value), but must be between 1 and \(limit) (not done)")
    }
  }

  /// A host's configuration with the groups of these settings.
  func applied(to host: HostConfiguration, appVersion: Int, acceptsChangedResults: Bool = false)
    throws(ReplicationError) -> HostConfiguration
  {
    try validate()
    var host = host
    let isBlank = try HostConfiguration.incarnation(ofBlank: host.directory) != nil
    // An earlier start has guessed how the cluster was founded.
    if isBlank,
      try HostConfiguration.stored(in: host.directory)?.initialState
        == with(sharedGroups: !sharesGroups).fingerprint,
      with(sharedGroups: !sharesGroups).fingerprint != fingerprint
    {
      host.refitsBlankFolder = true
    }
    if !isBlank || !host.refitsBlankFolder { try check(folder: host.directory) }
    (host.groups, host.founders, host.initialState) = (groups, founders, fingerprint)
    host.app = AppSettings(
      version: appVersion, groupCount: shards, acceptsChangedResults: acceptsChangedResults)
    return host
  }

  /// Throws if a data folder was created with other settings.
  private func check(folder path: String) throws(ReplicationError) {
    try FolderKind.sharded.check(path)
    guard let stored = try HostConfiguration.stored(in: path) else { return }
    guard let other = Self(fingerprint: stored.initialState, founders: stored.founders ?? founders)
    else {
      throw ReplicationError(
        .foreignFolder,
        "\(path) does not hold a sharded state: choose another `directory` (not done)")
    }
    guard let difference = difference(from: other, here: "here", there: "in \(path)") else {
      return
    }
    throw ReplicationError(
      .badConfiguration,
      "\(difference): it cannot change, so start the node with the stored value (not done)")
  }

  /// Throws if the cluster that this node joins has other settings.
  func check(joining announcement: ReplicaAnnouncement) throws(ReplicationError) {
    let problem =
      Self(announcement).map { difference(from: $0, here: "here", there: "in the cluster") }
      ?? "`peers` names a cluster that is not sharded"
    guard let problem else { return }
    throw ReplicationError(.badConfiguration, "\(problem): correct it and start again (not done)")
  }

  func foundingInquiry(_ host: HostConfiguration, names: [NodeID: String]) throws(ReplicationError)
    -> FoundingInquiry?
  {
    try FoundingInquiry(founder: host, names: names) { peer, founding in
      let problem = founding.replica.flatMap(Self.init).flatMap {
        difference(from: $0, here: "here", there: "on node \(peer)")
      }
      return problem.map { "\($0); \(Self.advice)" } ?? "it is not sharded: correct `peers`"
    }
  }

  static let advice =
    "a new node needs the cluster's `shards` and `replicationFactor`, `isJoining`, and an empty "
    + "data folder"

  /// The first field that differs, as in "`shards` is 8 here, but 64 on node 1".
  func difference(from other: ShardSettings, here: String, there: String) -> String? {
    let fields = [
      ("shards", "\(shards)", "\(other.shards)"),
      ("replicationFactor", "\(replicationFactor)", "\(other.replicationFactor)"),
      ("founders", "\(founders)", "\(other.founders)"),
    ]
    let field = fields.first { $1 != $2 }.map { "`\($0)` is \($1) \(here), but \($2) \(there)" }
    guard field == nil, sharesGroups != other.sharesGroups else { return field }
    let (shared, own) = sharesGroups ? (here, there) : (there, here)
    return
      "the shards share groups \(shared), but each has its own \(own), as in a `Sharded` state and in "
      + "actors that Cyclades 0.5.0 or earlier has founded. An empty node of actors adapts at its next start"
  }
}

extension String {
  /// The shard of this key. This function never changes.
  package func shard(among count: Int) -> Int { Int(Ring.position(of: self) % UInt64(count)) }
}

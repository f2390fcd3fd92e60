import CycladesPaxos

/// What a node's configuration asks of the map. It is applied once for each start, so that later
/// calls can update or remove the running node.
struct Registration {
  var addsItself = false
  var zone: String?
  var weight: Double?
  var hasRejoined = false

  /// For a node that has taken the ID of a lost one: the command that undoes the removal of that one.
  mutating func rejoin(as node: NodeID, at address: String, in map: ShardMap) -> ShardMap.Command? {
    hasRejoined = hasRejoined || map[node]?.isLeaving == false
    return hasRejoined ? nil : .add(id: node.rawValue, address: address, zone: zone, weight: weight)
  }

  /// The next command for a confirmed map; `nil` if there is nothing to do now.
  mutating func command(for node: NodeID, at address: String, in map: ShardMap) -> ShardMap.Command?
  {
    let id = node.rawValue
    guard let own = map[node] else {
      return addsItself ? .add(id: id, address: address, zone: zone, weight: weight) : nil
    }
    // A removal that is under way continues: the node may have been started for it.
    addsItself = false
    if own.zone == zone { zone = nil }
    if own.weight == weight { weight = nil }
    return zone == nil && weight == nil ? nil : .update(id: id, zone: zone, weight: weight)
  }
}

extension ReplicatedConfiguration {
  var registration: Registration {
    Registration(addsItself: joinsAutomatically, zone: zone, weight: weight)
  }
}

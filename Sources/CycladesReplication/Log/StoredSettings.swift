package import CycladesPaxos

extension HostConfiguration {
  /// What a data folder remembers of the configuration that it was created with; `nil` for a new or
  /// corrupt folder. The host checks it again once it has locked the folder.
  package static func stored(in directory: String) throws(ReplicationError) -> (
    founders: [NodeID]?, initialState: UInt64
  )? {
    try Superblock.peek(in: SharedFolder.firstPath(in: directory))
      .map { ($0.identity.founders, $0.identity.initialState) }
  }

  /// The number of groups with which a data folder was created, and its `initialState`.
  package static func storedGroups(in directory: String, reactors: Int) throws(ReplicationError)
    -> (
      count: Int, initialState: UInt64
    )?
  {
    try Superblock.peek(in: SharedFolder.path(HostShare(count: reactors), in: directory)).map {
      ($0.groups.count - $0.added.count, $0.identity.initialState)
    }
  }

  /// The incarnation of a folder that `isBlank`, or 0 if it is new; otherwise `nil`.
  package static func incarnation(ofBlank directory: String) throws(ReplicationError) -> UInt64? {
    let count = try SharedFolder.hostCount(in: directory)
    guard try isBlank(directory, reactors: count) else { return nil }
    let first = SharedFolder.path(HostShare(count: count), in: directory)
    return try Superblock.peek(in: first)?.identity.incarnation ?? 0
  }

  /// Whether a data folder is new, or has never taken part in a group.
  package static func isBlank(_ directory: String, reactors: Int) throws(ReplicationError) -> Bool {
    for index in 0..<reactors {
      let path = SharedFolder.path(HostShare(index: index, count: reactors), in: directory)
      if try Superblock.peek(in: path)?.isBlank == false { return false }
    }
    return true
  }
}

extension ReplicaConfiguration {
  /// The most nodes among which to search for the founders of a folder that has only their digest.
  private static let candidatesMax = 16

  /// The founders that are set or that the data folder remembers; `nil` if there are none.
  func knownFounders() throws(ReplicationError) -> [NodeID]? {
    if let givenFounders { return givenFounders }
    guard let content = try Superblock.peek(in: directory), !content.isUnused else { return nil }
    let identity = content.identity
    if let founders = identity.founders { return founders }
    // Release 0.1.0 stored only a digest.
    func fits(_ members: [NodeID]) -> Bool {
      let group = GroupConfiguration(id: 0, members: members, acceptances: acceptances)
      return DataFolder.placement(of: [group]) == identity.placement
    }
    if fits(founders) { return founders }
    let nodes = Set(founders).union(identity.peers.keys).sorted().prefix(Self.candidatesMax)
    let subsets = (1..<1 << nodes.count).lazy.map { mask in
      nodes.indices.filter { mask >> $0 & 1 == 1 }.map { nodes[$0] }
    }
    // Without a match, opening the folder reports the error.
    return subsets.first(where: fits) ?? founders
  }
}

import CycladesPaxos

/// Creates the data folder of a founder whose groups begin with given states.
///
/// It is built in a subfolder, whose entries then move up, the superblock last. So after a crash the
/// folder is either complete, or no data folder at all. Unchecked: one task at a time uses it.
package final class SeededFolder: @unchecked Sendable {
  /// Where the logs of all groups begin.
  package struct Start {
    let slot: UInt64
    let round: UInt64
    let logTime: UInt64

    package init(slot: UInt64, round: UInt64, logTime: UInt64) {
      self.slot = slot
      self.round = round
      self.logTime = logTime
    }
  }

  /// The groups of which this node is a founder.
  package let groups: [Int]
  /// The number of the app's groups that are founded, and whether others are left to fork.
  package let foundedGroupCount: Int
  package let hasForkedGroups: Bool
  private let path: String
  private let start: Start
  private let source: FoundingSource
  private var lock: Int32?
  /// One for each reactor.
  private var folders: [DataFolder] = []

  private var requiredVersion = AppSettings.clusterVersion

  private var staging: String { "\(path)/\(Self.stagingName)" }
  private static let stagingName = "restoring"
  /// More than a running node merges at once, because nothing reads the runs yet.
  private static let fanIn = 32

  /// Whether a folder has data, or anything else that seeding must not replace.
  package static func isInUse(_ path: String) throws(ReplicationError) -> Bool {
    let names = try Files.ifPresent(Files.names(in: path)) ?? []
    guard let count = SharedFolder.hostCount(names) else {
      return !names.contains(stagingName) && names.contains { $0 != "lock" }
    }
    for index in 0..<max(1, count) {
      let own = SharedFolder.path(HostShare(index: index, count: count), in: path)
      if try Superblock.peek(in: own)?.isUnused != true { return true }
    }
    return false
  }

  /// Whether a crash has interrupted the seeding of a folder.
  package static func isUnfinished(_ path: String) throws(ReplicationError) -> Bool {
    let names = try Files.ifPresent(Files.names(in: path)) ?? []
    return names.contains(stagingName) && SharedFolder.hostCount(names) == nil
  }

  /// Removes what an interrupted seeding has left.
  package static func removeUnfinished(_ path: String) throws(ReplicationError) {
    guard try isUnfinished(path) else { return }
    let lock = try Files.lock(path + "/lock")
    defer { Files.close(lock) }
    guard try isUnfinished(path) else { return }
    try removeNodeFiles(in: path)
    try Files.removeTree("\(path)/\(stagingName)")
  }

  /// Leaves anything that a node without data cannot have written.
  private static func removeNodeFiles(in path: String) throws(ReplicationError) {
    for name in try Files.names(in: path)
    where SharedFolder.hostCount([name]) != nil || SnapshotFormat.parse(name) != nil
      || SnapshotFormat.isRun(name)
      || LogSegment.number(name) != nil || LogSegment.spareNumber(name) != nil
      || [Ballast.name, "initial-state", "results", "releases"].contains(name)
    {
      try Files.removeTree("\(path)/\(name)")
    }
  }

  /// - Parameter configuration: Names the node's whole folder, and the number of its reactors.
  package init(_ configuration: HostConfiguration, _ source: FoundingSource, at start: Start)
    throws(ReplicationError)
  {
    path = configuration.directory
    self.start = start
    self.source = source
    hasForkedGroups = configuration.groups.contains(where: \.isForked)
    foundedGroupCount = configuration.groups.prefix(configuration.app?.groupCount ?? 0).count {
      !$0.isForked
    }
    groups = configuration.groups.filter { !$0.isForked && $0.members.contains(configuration.node) }
      .map {
        Int($0.id)
      }
    try Files.makeFolder(path)
    lock = try Files.lock(path + "/lock")
    guard try !Self.isInUse(path) else {
      throw ReplicationError(.folderBusy, "another process has started a node in \(path)")
    }
    try Files.removeTree(staging)
    var host = configuration
    host.directory = staging
    host.givenSource = source
    try SharedFolder.prepare(host)
    for index in 0..<host.share.count {
      host.share.index = index
      host.directory = SharedFolder.path(host.share, in: staging)
      folders.append(try DataFolder(host))
    }
  }

  deinit { close() }

  /// Unlocks the folder, and discards what was not committed.
  package func close() {
    guard let lock = lock.take() else { return }
    folders = []
    try? Files.removeTree(staging)
    Files.close(lock)
  }

  /// Starts the cluster at the latest version, which it otherwise reaches once all nodes have met.
  package func requireLatestVersion() { requiredVersion = AppSettings.latestVersion }

  /// Writes the run that a shard of a group has just sealed, so that it leaves the memory.
  package func writeRuns(of own: ShardRuns, in group: Int) throws(ReplicationError) {
    let runs = own.machine.runs.all.map { NamedRun(shard: own.shard, run: $0) }
    try folders[group % folders.count].write(runs, of: group)
    while case let newest = own.machine.runs.all.suffix(Self.fanIn), newest.count == Self.fanIn,
      newest.first?.sealCount == newest.last?.sealCount
    {
      try merge(Array(newest), of: own, in: group)
    }
  }

  /// Leaves a shard with one run.
  package func mergeRuns(of own: ShardRuns, in group: Int) throws(ReplicationError) {
    if own.machine.runs.count > 1 { try merge(own.machine.runs.all, of: own, in: group) }
  }

  private func merge(_ inputs: [Run], of own: ShardRuns, in group: Int) throws(ReplicationError) {
    let folder = folders[group % folders.count]
    let merge = RunMerge(inputs, fold: own.machine.fold)
    let id = SnapshotID(run: merge.info, of: own.shard)
    try folder.writeSnapshot(id, nil) { try merge.readAll($0) }
    merge.run!.attach(to: folder.path(of: id))
    own.machine.runs.adopt(merge.run!)
    for run in inputs { try Files.remove(run.path!) }
  }

  /// Stores the state of one of `groups`, as the parts of a snapshot.
  package func write(
    _ group: Int, runsOf machine: (any StateMachine)? = nil,
    parts: (([UInt8]) throws -> Void) throws -> Void
  )
    throws(ReplicationError)
  {
    let folder = folders[group % folders.count]
    let number = source.rawValue ^ UInt64(folder.identity.node.rawValue) << 1 | 1
    try folder.writeSnapshot(
      SnapshotID(group: UInt32(group), slot: start.slot, number: number),
      SnapshotHead(logTime: start.logTime, runs: machine?.namedRuns ?? []), parts: parts)
    folder.superblock.content.groups[group].last = start.slot
    folder.superblock.content.groups[group].commit = start.slot
  }

  /// Makes it the node's data folder.
  package func commit() throws(ReplicationError) {
    for group in groups {
      let folder = folders[group % folders.count]
      folder.superblock.content.groups[group].promised = Ballot(
        round: start.round, node: folder.identity.node)
    }
    for folder in exchange(&folders, with: []) {
      folder.superblock.content.identity.requiredVersion = requiredVersion
      try folder.superblock.storeNow()
    }
    // If a step below fails, the subfolder must stay to mark the folder as unfinished.
    let lock = lock.take()!
    defer { Files.close(lock) }
    try Self.removeNodeFiles(in: path)
    var names = try Files.names(in: staging).filter { $0 != "lock" }
    let last = names.partition { SharedFolder.hostCount([$0]) != nil }
    for step in [names[..<last], names[last...]] {
      for name in step { try Files.rename("\(staging)/\(name)", to: "\(path)/\(name)") }
      try Files.syncFolder(path)
    }
    try Files.removeTree(staging)
  }
}

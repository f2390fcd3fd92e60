public import CycladesPaxos
import CycladesTransport
import Glibc
public import Logging

/// The last resort: goes on with one node's data when so many are lost for good that no quorum is left.
///
/// Works on the folder of a node that does not run. Each group that has lost its quorum is given a
/// history of its own from here on: whatever this node has accepted counts as decided, the state behind
/// it becomes a snapshot, and this node is the only member, until others are added.
///
/// **This may lose acknowledged writes**: a quorum may have decided what this node never saw. And it is
/// only right when the others are gone: were they to go on, there would be two histories. So the folder
/// remembers who was given up, and refuses to talk to them; they can come back under other numbers,
/// with empty folders.
///
/// A node that is alone, and cannot read all that it has accepted, waits for others in vain, too: without lost nodes
/// it is given a history that ends there.
public struct QuorumLoss {
  /// What is known of a group here.
  public struct GroupReport: Sendable, Hashable {
    /// What is to become of the group, or became.
    public enum Fate: Sendable, Hashable {
      /// This node has nothing of it, or left it.
      case absent
      /// A quorum of its members is not lost, as far as this node knows: it is left as it is.
      case hasQuorum
      /// It goes on with what this node has.
      case goesOn
      /// This node is its only member already.
      case isAlone
      /// This node can give no state: what it had is damaged.
      case isLost
      /// Members beside this node are not lost either, but too few to decide.
      case hasOtherSurvivors([NodeID])
    }

    /// The group's number.
    public var id: UInt32
    /// Its members, as this node knows them.
    public var membership: Membership
    /// The last slot accepted here.
    public var last: Slot
    /// The last slot known to be decided.
    public var commit: Slot
    /// Slots that cannot be read any more: their writes, and those behind the first of them, are lost.
    public var unreadable: Int
    /// What becomes of it.
    public var fate: Fate
  }

  private let configuration: HostConfiguration
  private let lost: Set<NodeID>
  private let folder: DataFolder
  private let pool = BufferPool(budgetBytes: 1 << 40)
  private let cluster: UInt64
  private var states: [RecoveredState?] = []
  private var promised: [Ballot]
  private var forgotten: [Slot]
  private var segments: [String]
  /// Of all groups of the cluster.
  private var reports: [GroupReport] = []
  /// All groups of the cluster; of a node with several reactors, those of one.
  public var groups: [GroupReport] { reports.filter { configuration.share.has($0.id) } }

  /// Reads the folder of a node that does not run; mends what a start would mend, and changes nothing
  /// else.
  ///
  /// - Parameters:
  ///   - lost: The nodes that will not come back.
  ///   - makeMachine: Makes the initial state of a group, as for a host.
  public init(
    _ configuration: HostConfiguration, lost: Set<NodeID>, logger: Logger,
    makeMachine: (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    try configuration.validate()
    guard !lost.contains(configuration.node) else {
      throw ReplicationError(.badConfiguration, "node \(configuration.node) cannot be lost itself")
    }
    guard try Files.names(in: configuration.directory).contains(Superblock.name) else {
      throw ReplicationError(
        .foreignFolder, "\(configuration.directory) is not the data folder of a node")
    }
    self.configuration = configuration
    self.lost = lost
    cluster = ReplicaHost.hash(of: configuration.cluster)
    folder = try DataFolder(configuration)
    var files = try SnapshotRecovery(folder, cluster: cluster, logger: logger)
    var loaded: [LoadedSnapshot?] = []
    for group in configuration.groups {
      loaded.append(try files.load(group.id) { makeMachine(group.id) })
    }
    let log = try LogRecovery.run(
      folder, cluster: cluster, snapshots: loaded.map { $0?.stored.slot ?? 0 })
    defer { for segment in log.segments { Files.close(segment.descriptor) } }
    promised = log.groups.map(\.promised)
    forgotten = log.groups.map { max($0.forgotten, $0.isDropped ? 1 : $0.index.last) }
    segments = log.segments.map(\.path)
    for (index, group) in configuration.groups.enumerated() {
      var found = log.groups[index]
      let commit = min(found.commit, found.index.last)
      // What was accepted is taken for decided, as far as it can be read.
      found.commit = found.index.last
      let start =
        loaded[index]?.state
        ?? SnapshotAssembly.State(machine: makeMachine(group.id), head: SnapshotHead())
      let state =
        found.isDropped
        ? nil
        : try RecoveredState(
          start, found, group, segments: log.segments, cluster: cluster, pool: pool)
      // What is not known to be decided still takes a quorum of those who were members before.
      let memberships = state?.memberships(behind: commit) ?? [group.schedule.current]
      let isEmpty = loaded[index] == nil && found.index.isEmpty
      let unreadable = found.index.holes.count
      let fate: GroupReport.Fate =
        if !configuration.share.has(group.id) {
          .absent
        } else if found.isDropped {
          found.isStateLost ? .isLost : .absent
        } else {
          fate(memberships, unreadable, isEmpty: isEmpty)
        }
      reports.append(
        GroupReport(
          id: group.id, membership: memberships.last!, last: found.index.last, commit: commit,
          unreadable: unreadable, fate: fate))
      states.append(state)
    }
  }

  /// What a node's folder has of a group, when all that was accepted there counts as decided, as far as it can be
  /// read.
  public struct Copy {
    /// The state.
    public let machine: any StateMachine
    /// In which the last of it was accepted; zero when all is in a snapshot, and so was decided.
    public let ballot: Ballot
    /// The last slot of it.
    public let applied: Slot
  }

  /// What is here of a group; `nil` when that is nothing, or belongs to another reactor's folder.
  public func copy(of group: UInt32) -> Copy? {
    guard let index = reports.firstIndex(where: { $0.id == group }), let state = states[index],
      configuration.share.has(group), state.paxos.applied > 0
    else { return nil }
    return Copy(machine: state.machine, ballot: state.lastBallot, applied: state.paxos.applied)
  }

  private func fate(
    _ memberships: [Membership], _ unreadable: Int, isEmpty: Bool
  ) -> GroupReport.Fate {
    let node = configuration.node
    let voters = Set(memberships.flatMap(\.members).filter(\.kind.votes).map(\.id))
    if !memberships.flatMap(\.members).contains(where: { $0.id == node }) { return .absent }
    // What it cannot read nobody else has either.
    if voters == [node] { return unreadable > 0 ? .goesOn : .isAlone }
    let haveQuorum = memberships.allSatisfy { membership in
      membership.members.count { $0.kind.votes && !lost.contains($0.id) } >= membership.quorum
    }
    if haveQuorum { return .hasQuorum }
    if isEmpty && !voters.contains(node) { return .absent }
    let others = voters.subtracting(lost).subtracting([node]).sorted()
    return others.isEmpty ? .goesOn : .hasOtherSurvivors(others)
  }

  /// Gives the groups that lost their quorum a new history, with this node as the only member.
  ///
  /// Cut off at any instant, it can be done again.
  public mutating func recover() throws(ReplicationError) {
    var all = [self]
    defer { self = all[0] }
    try Self.recover(&all)
  }

  /// As `recover()`, for the folders of all reactors of a node.
  public static func recover(_ folders: inout [QuorumLoss]) throws(ReplicationError) {
    let reports = folders.flatMap(\.reports)
    for group in reports {
      if case .hasOtherSurvivors(let others) = group.fate {
        throw ReplicationError(
          .notDone,
          "of group \(group.id) nodes \(others.map(\.description).joined(separator: ", ")) survive, "
            + "too: choose the node whose data is to be kept, and count the others among the lost")
      }
    }
    guard reports.contains(where: { $0.fate == .goesOn }) else {
      throw ReplicationError(.notDone, "no group here has lost its quorum: nothing was changed")
    }
    let isCopy = folders.contains { $0.folder.identity.isCopy }
    if isCopy, let group = reports.first(where: { $0.fate == .hasQuorum }) {
      throw ReplicationError(
        .notDone,
        "group \(group.id) has a quorum, and \(Life.refusal(of: folders[0].configuration.node))")
    }
    // First of all nobody who was given up may be listened to.
    for folder in folders { try folder.giveUp() }
    for index in folders.indices { try folders[index].goOn() }
  }

  private func giveUp() throws(ReplicationError) {
    folder.superblock.content.identity.givenUp.formUnion(lost)
    // Nobody is left who knew the folder when it was older.
    folder.superblock.content.identity.isCopy = false
    for node in lost { folder.superblock.content.identity.peers[node] = nil }
    try folder.superblock.storeNow()
  }

  private mutating func goOn() throws(ReplicationError) {
    for index in reports.indices where states[index] != nil && reports[index].fate != .absent {
      if reports[index].fate == .goesOn {
        let next = reports[index].membership.number + 1
        reports[index].membership = Membership(
          number: next,
          members: [Member(id: configuration.node, incarnation: folder.identity.incarnation)])
        states[index]!.paxos.schedule = MembershipSchedule(current: reports[index].membership)
        // Nobody is left to give back what this node once forgot: the new history begins behind it.
        reports[index].last = max(reports[index].last, states[index]!.paxos.forgotten)
      } else if reports[index].fate == .hasQuorum {
        continue
      }
      try writeSnapshot(index)
      reports[index].commit = reports[index].last
    }
    try forgetLog()
  }

  private func writeSnapshot(_ index: Int) throws(ReplicationError) {
    let state = states[index]!
    let slot = reports[index].last
    let id = SnapshotID(
      group: reports[index].id, slot: slot, number: .random(in: 1...UInt64.max))
    let path = folder.path + "/" + SnapshotFormat.name(group: id.group, slot: slot)
    let descriptor = try Files.open(
      path + SnapshotFormat.unfinished, O_RDWR | O_CREAT | O_TRUNC)
    defer { Files.close(descriptor) }
    var offset = 0
    var place = 0
    var parity = FileParity()
    func append(
      _ content: SnapshotFrames.Frame, time: UInt64 = 0
    ) throws(ReplicationError) {
      var header = id.header(
        content.kind, place: place, cluster: cluster, node: configuration.node,
        bodyByteCount: content.body.count)
      header.flags = content.flags
      header.time = time
      let frame: Bytes
      do {
        var buffer = try Buffer(minimumCapacity: header.frameByteCount, in: pool)
        buffer.appendZeros(WireHeader.byteCount)
        buffer.append(content.body)
        frame = buffer.freeze()
      } catch {
        throw ReplicationError(.ioFailed, "no memory for a snapshot: \(error)")
      }
      frame.seal(&header)
      try Files.write([UInt8](copying: frame.span), to: descriptor, path, at: offset)
      parity.add(frame.span)
      offset += frame.byteCount
      place += 1
    }
    let head = SnapshotHead(
      logTime: state.logTime, schedule: state.paxos.schedule, sessions: state.sessions,
      chain: state.chain)
    try append(.init(kind: .snapshotHead, body: head.encode()), time: head.logTime)
    var frames = SnapshotFrames(state.machine.snapshot())
    var last: WireHeader.Kind
    repeat {
      let frame = frames.next()
      try append(frame)
      last = frame.kind
    } while last != .snapshotEnd
    try Files.write(parity.finish(), to: descriptor, path, at: offset)
    try Files.sync(descriptor, path)
    try Files.rename(path + SnapshotFormat.unfinished, to: path)
    try Files.syncFolder(folder.path)
  }

  /// Removes the log, which the snapshots stand for, if they do for all groups. Groups that have a
  /// quorum need theirs, and slots that were lost in the log are then told of by the others.
  private func forgetLog() throws(ReplicationError) {
    guard !reports.contains(where: { $0.fate == .hasQuorum }) else { return }
    for index in reports.indices {
      let mark = folder.superblock.content.groups[index]
      folder.superblock.content.groups[index].promised = max(mark.promised, promised[index])
      let isKept = reports[index].fate == .goesOn || reports[index].fate == .isAlone
      // Nothing else tells the next start that there was a state, and that it must not begin with none.
      if !isKept {
        folder.superblock.content.groups[index].forgotten = max(mark.forgotten, forgotten[index])
      }
      folder.superblock.content.groups[index].last = isKept ? reports[index].last : 0
      folder.superblock.content.groups[index].commit = isKept ? reports[index].last : 0
      folder.superblock.content.groups[index].firstHole = nil
    }
    folder.superblock.content.position = LogPosition()
    try folder.superblock.storeNow()
    for path in segments { try Files.remove(path) }
    try Files.syncFolder(folder.path)
  }
}

import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesState

/// The machine of a group that holds several shards of a built-in state, each with a machine of its own.
///
/// A shard sees its own commands and the log's time, as if it had the group alone. An entry costs only the
/// shards that it has commands or timers for.
final class ShardGroup<State: ReplicatedState>: StateMachine {
  private final class Shard {
    let id: UInt32
    let machine: TypedMachine<State>
    /// Whether a fork has taken it. Nothing changes it from then on.
    var hasLeft = false
    /// Its part of the group's digest, which is outdated while it is in `changed`.
    var digest: UInt64 = 0
    var isChanged = false
    var plantedCopy: TypedMachine<State>.Copy?
    /// The log times of its next timer, and of the next thing of any kind that expires.
    var timerAt = UInt64.max, dueAt = UInt64.max

    init(_ id: UInt32, _ machine: TypedMachine<State>) {
      self.id = id
      self.machine = machine
    }
  }

  private(set) var failure: ReplicationError?
  private(set) var appVersion = 1
  private(set) var changeCount: UInt64 = 0
  private(set) var forks: [Fork] = []
  private(set) var shardRuns: [ShardRuns] = []
  /// The cluster has at least so many groups.
  private(set) var groupCount: Int { didSet { onFork(groupCount) } }
  var defersDecoding = false
  /// Called inside `apply`, with the new `groupCount`.
  var onFork: (Int) -> Void = { _ in }
  /// Answers a query to the group itself, or one to a shard that it does not hold.
  var answer: (RawSpan, ApplyContext, inout Reply) -> Void = { _, _, _ in }

  private let id: UInt32
  private let makeShard: (UInt32) -> TypedMachine<State>
  private var byID: [Shard?]
  private var all: [Shard] = []
  private var changed: [Shard] = []
  private var digest: UInt64 = 0
  /// The earliest of the shards' times; `nil` if they must be searched again.
  private var deadlines: (timer: UInt64, any: UInt64)?
  private var isRestoring = false

  /// - Parameter founding: The layout with which the cluster began. A later group begins without shards.
  init(_ id: UInt32, founding: ShardLayout, makeShard: @escaping (UInt32) -> TypedMachine<State>) {
    self.id = id
    self.makeShard = makeShard
    groupCount = founding.groupCount
    byID = Array(repeating: nil, count: founding.shardCount)
    hold(founding.shards(of: id).map { Shard($0, makeShard($0)) })
  }

  /// Makes a group that begins with some machines, outside any log.
  convenience init(
    _ id: UInt32, _ layout: ShardLayout, appVersion: Int,
    shard: @escaping (UInt32) -> TypedMachine<State>
  ) {
    self.init(id, founding: layout, makeShard: shard)
    self.appVersion = appVersion
  }

  private func hold(_ shards: [Shard]) {
    all = shards
    byID = byID.map { _ in nil }
    changed = []
    digest = 0
    for shard in shards {
      byID[Int(shard.id)] = shard
      shard.digest = 0
      shard.isChanged = false
      noteChange(of: shard)
    }
    deadlines = nil
    shardRuns = shards.compactMap { shard in
      (shard.machine as? any RunMachine).map {
        ShardRuns(shard: Int(shard.id), machine: $0, hasLeft: shard.hasLeft)
      }
    }
  }

  @inline(__always) private func served(_ shard: Int) -> Shard? {
    guard shard < byID.count, let found = byID[shard] else { return nil }
    return !found.hasLeft || planted("shardHasTwoOwners") ? found : nil
  }

  /// `nil` unless the group serves the shard.
  @inline(__always) func machine(of shard: UInt32) -> TypedMachine<State>? {
    served(Int(shard))?.machine
  }

  /// Those that it serves, in ascending order.
  var shards: [UInt32] { all.filter { !$0.hasLeft }.map(\.id) }

  /// Whether it has a shard's state, if only for a fork.
  func has(_ shard: UInt32) -> Bool { byID[Int(shard)] != nil }

  // MARK: Commands

  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    guard let number = ShardPrefix.shard(in: command) else { return apply(own: command, context) }
    guard let shard = served(number) else { return reply.append(ShardPrefix.marker) }
    if planted("forkLosesCommit") { shard.plantedCopy = shard.machine.copy }
    var context = context
    context.group = shard.id
    shard.machine.apply(
      command.extracting(droppingFirst: ShardPrefix.byteCount), context, reply: &reply)
    noteChange(of: shard)
  }

  private func noteChange(of shard: Shard) {
    changeCount &+= 1
    if !exchange(&shard.isChanged, with: true) { changed.append(shard) }
    let machine = shard.machine
    if let error = machine.failure { halt(error) }
    let (timerAt, dueAt) = shard.hasLeft ? (.max, .max) : machine.effects.deadlines
    if timerAt == shard.timerAt, dueAt == shard.dueAt { return }
    shard.timerAt = timerAt
    shard.dueAt = dueAt
    deadlines = nil
  }

  @inline(never) private func apply(own bytes: RawSpan, _ context: ApplyContext) {
    guard failure == nil else { return }
    let command: GroupCommand
    do { command = try GroupCommand(decoding: bytes) } catch {
      return halt(
        ReplicationError(
          .incompatibleVersion,
          "cannot decode the command of group \(id) in slot \(context.slot): \(error). This replica has "
            + "stopped before it, and its data is intact: upgrade Cyclades"))
    }
    switch command {
    case .fork(let group, let founders):
      // A second leader may have proposed it again.
      guard group > id, byID.indices.contains(Int(group)), byID[Int(group)]?.hasLeft == false else {
        return
      }
      for shard in all where ShardLayout.fork(of: group, takes: shard.id) { shard.hasLeft = true }
      forks.append(
        Fork(group: group, slot: context.slot, logTime: context.time, founders: founders))
      hold(all)
      if !planted("shardHasTwoOwners") { groupCount = max(groupCount, Int(group) + 1) }
    case .release(let group):
      guard group > id else { return }
      forks.removeAll { $0.group == group }
      hold(all.filter { !ShardLayout.fork(of: group, takes: $0.id) })
      groupCount = max(groupCount, Int(group) + 1)
    }
  }

  // MARK: Time

  private var earliest: (timer: UInt64, any: UInt64) {
    if let deadlines { return deadlines }
    deadlines = all.reduce((.max, .max)) { (min($0.0, $1.timerAt), min($0.1, $1.dueAt)) }
    return deadlines!
  }

  var nextDeadline: UInt64? { nextTimerDeadline }

  var nextTimerDeadline: UInt64? {
    let time = earliest.timer
    return time == .max ? nil : time
  }

  func advance(to time: UInt64) {
    guard earliest.any <= time else { return }
    for shard in all where shard.dueAt <= time {
      shard.machine.advance(to: time)
      noteChange(of: shard)
    }
  }

  // MARK: Queries

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    guard let number = ShardPrefix.shard(in: query) else {
      return query.isEmpty ? () : answer(query, context, &reply)
    }
    let own = query.extracting(droppingFirst: ShardPrefix.byteCount)
    let isCutAcrossFork = planted("cutAcrossFork") && !own.isEmpty
    guard let shard = isCutAcrossFork ? byID[number] : served(number) else {
      return own.isEmpty ? reply.append(ShardPrefix.marker) : answer(own, context, &reply)
    }
    if own.isEmpty { return }
    var context = context
    context.group = shard.id
    shard.machine.read(own, context, reply: &reply)
  }

  // MARK: Digests

  var stateDigest: UInt64? {
    for shard in changed {
      digest &-= shard.digest
      shard.digest = ((shard.machine.stateDigest ?? 0) &+ 1) &* (2 * UInt64(shard.id) + 1)
      digest &+= shard.digest
      shard.isChanged = false
      if let error = shard.machine.failure { halt(error) }
    }
    changed.removeAll(keepingCapacity: true)
    return digest
  }

  /// A shard that will soon wait for its digest comes first.
  private var digesting: TypedMachine<State>? {
    var found: TypedMachine<State>?
    for shard in changed where shard.machine.pendingDigest != nil {
      if found == nil || shard.machine.needsMeasurement { found = shard.machine }
    }
    return found
  }

  var pendingDigest: (any DetachedDigest)? { digesting?.pendingDigest }
  var needsMeasurement: Bool { digesting?.needsMeasurement ?? false }

  // MARK: Snapshots

  func snapshot() -> any SnapshotSource {
    let header = GroupSnapshotHeader(
      appVersion: appVersion, groupCount: groupCount, shards: all.map(\.id), forks: forks)
    return GroupSnapshot(header, shards: all.map { $0.machine.snapshot() as! any DetachedSnapshot })
  }

  func restore(_ part: RawSpan) throws {
    guard exchange(&isRestoring, with: true) else { return try restore(GroupSnapshotHeader(part)) }
    guard let number = ShardPrefix.shard(in: part), number < byID.count, let shard = byID[number]
    else { throw StateCodingError("it has a part of a shard that its header does not list") }
    try shard.machine.restore(part.extracting(droppingFirst: ShardPrefix.byteCount))
    if !shard.machine.isRestoring { noteChange(of: shard) }
  }

  private func restore(_ header: GroupSnapshotHeader) throws(StateCodingError) {
    guard header.shards.allSatisfy({ $0 < byID.count }) else {
      throw StateCodingError("it is of a cluster with more shards")
    }
    appVersion = header.appVersion
    groupCount = header.groupCount
    forks = header.forks
    hold(
      header.shards.map { number in
        let shard = Shard(number, makeShard(number))
        shard.machine.defersDecoding = defersDecoding
        shard.hasLeft = forks.contains { ShardLayout.fork(of: $0.group, takes: number) }
        return shard
      })
  }

  func finishRestoring() throws {
    for shard in all {
      try shard.machine.finishRestoring()
      noteChange(of: shard)
    }
  }

  func dismantle() -> Bool {
    for shard in all { _ = shard.machine.dismantle() }
    return false
  }
}

extension ShardGroup: ForkingMachine {
  func seed(of fork: Fork) -> ForkSeed {
    let shards = all.filter { ShardLayout.fork(of: fork.group, takes: $0.id) }
    let copies = shards.map { shard in
      var copy = shard.plantedCopy ?? shard.machine.copy
      if var state = copy.state as? any RunOwner {
        state.forgetCaches()
        copy.state = state as! State
      }
      return (id: shard.id, copy: copy)
    }
    // The parent's version may have risen since.
    let version = shards.first?.machine.appVersion ?? appVersion
    let runs = shardRuns.filter { ShardLayout.fork(of: fork.group, takes: UInt32($0.shard)) }
    return ForkSeed(fork, runs: runs) { machine in
      let group = machine as! ShardGroup<State>
      group.appVersion = version
      group.groupCount = Int(fork.group) + 1
      group.hold(
        copies.map { id, copy in
          let shard = Shard(id, group.makeShard(id))
          shard.machine.restore(copy)
          return shard
        })
    }
  }
}

extension ShardGroup: TimedMachine {
  /// A shard's timers hold up only its own reads.
  func isDue(_ query: RawSpan, by time: UInt64) -> Bool {
    ShardPrefix.shard(in: query).flatMap(served)?.timerAt ?? .max <= time
  }
}

extension ShardGroup: AppMachine {
  var runsAppCode: Bool { false }
  var promptDigest: UInt64 { 0 }
  var view: AnyObject? { nil }
  var encodedByteCount: Int { all.reduce(0) { $0 + $1.machine.encodedByteCount } }

  func begin(appVersion version: Int) {
    guard failure == nil else { return }
    appVersion = version
    for shard in all where !shard.hasLeft {
      shard.machine.begin(appVersion: version)
      noteChange(of: shard)
    }
  }

  func halt(_ error: ReplicationError) { failure = failure ?? error }

  /// Estimated, because encoding all shards to find out would itself stall the reactor.
  func isLarge() -> Bool {
    max(encodedByteCount, shardRuns.reduce(0) { $0 + $1.machine.unsealedByteCount }) > 256 << 10
  }

  // These two are about the state with which every shard begins.

  func encodedState(atMost limit: Int) throws(ReplicationError) -> [UInt8]? {
    try makeShard(id).encodedState(atMost: limit)
  }

  func replaceState(with encoded: [UInt8]) throws {
    for shard in all { try shard.machine.replaceState(with: encoded) }
  }

  func detachState() -> any Sendable { all.map { $0.machine.detachState() } }

  func checkedSnapshot() throws(ReplicationError) -> any SnapshotSource {
    _ = stateDigest
    if let failure { throw failure }
    return snapshot()
  }
}

extension ShardSettings {
  /// A new machine of a group of shards.
  func machine<State>(of group: UInt32, makeShard: @escaping (UInt32) -> TypedMachine<State>)
    -> any StateMachine
  {
    sharesGroups
      ? ShardGroup(group, founding: foundingLayout, makeShard: makeShard) : makeShard(group)
  }
}

package import CycladesOperations
import CycladesReplicated
import CycladesReplication
import CycladesState

/// Distributes the actors of a backup over the shards of a new cluster. The result depends only on the
/// backup and the number of shards, so all founders agree on it.
private struct RestoredShards {
  /// By shard; `nil` for those of other nodes.
  private var machines: [TypedMachine<ActorShard>?]
  /// The log time of the backup, from which its messages count their age.
  private let time: UInt64

  private var catalogs: [IndexCatalog] = []
  /// Those of the next state.
  private var entries: IndexEntries?

  private let folder: SeededFolder
  private let layout: ShardLayout
  private let appVersion: Int
  /// The buffer at which a shard is sealed. It must not depend on this node's memory.
  private let sealBytes: Int

  /// At time 0, a timer's delay is its deadline.
  private static let context = ApplyContext(group: 0, slot: 0, time: 0)

  init(in folder: SeededFolder, _ options: ActorOptions, appVersion: Int, time: UInt64) {
    let (own, count) = (folder.groups, options.shards)
    let layout = folder.layout(ofShards: count)
    self.layout = layout
    self.appVersion = appVersion
    self.folder = folder
    self.time = time
    sealBytes = options.sealBytes ?? min(4 << 20, (64 << 20) / count)
    machines = (0..<count).map { shard in
      guard own.contains(Int(layout.group(of: UInt32(shard)))) else { return nil }
      let machine = TypedMachine(ActorShard(), appVersion: appVersion)
      machine.amend { $0.upgrade(shardCount: count) }
      return machine
    }
  }

  private subscript(key: String) -> TypedMachine<ActorShard>? {
    machines[key.shard(among: machines.count)]
  }

  private func sealIfDue(shardOf key: String) throws {
    let shard = key.shard(among: machines.count)
    guard let machine = machines[shard], machine.bufferedByteCount >= sealBytes else { return }
    machine.amend { _ = $0.seal(compacts: false, at: time) }
    try folder.writeRuns(
      of: ShardRuns(shard: shard, machine: machine), in: Int(layout.group(of: UInt32(shard))))
  }

  mutating func add(_ state: StoredState, of actor: ActorAddress) throws {
    let entries = entries.take()
    try self[actor.key]?.amend {
      $0.restore(state, of: actor)
      if let entries { try $0.restore(entries, of: actor) }
    }
    try sealIfDue(shardOf: actor.key)
  }

  mutating func add(_ record: ActorRecord) throws {
    switch record {
    case .waiting(let message, let failures, let crashes):
      self[message.key]?.amend { [time] in
        $0.enqueue(
          message.envelope, at: time, timer: message.timer.map { ExactString($0) },
          announces: false,
          failures: failures, crashes: crashes, lastFailure: message.lastFailure)
      }
    case .timer(let message, let deadline):
      let timer = TurnEffects.Timer(message, deadline: deadline)
      self[message.key]?.amend { $0.set(timer, of: message.actor, Self.context) }
    case .setAside(let message, let reason):
      self[message.key]?.amend {
        $0.setAside(message.envelope, timer: message.timer.map { ExactString($0) }, reason: reason)
      }
    case .idempotencyKey(let name, let result, let deadline):
      guard let actor = CallKey.actor(ofStoredName: name) else { return }
      self[actor.key]?.effects.keep(result: result, for: name, until: deadline)
      try sealIfDue(shardOf: actor.key)
    case .indexCatalog(let bytes): catalogs.append(try bytes.decoded())
    case .indexEntries(let bytes): entries = IndexEntries(bytes: bytes)
    case .outgoing, .delivered, .outdatedTypes: break
    }
  }

  /// - Parameter sourceCount: The number of the backup's shards.
  mutating func finish(sourceCount: Int, beforeEach: () throws -> Void) throws {
    while catalogs.count < sourceCount { catalogs.append(IndexCatalog()) }
    let catalog = IndexCatalog.common(to: catalogs)
    for case let machine? in machines where !catalog.types.isEmpty {
      machine.amend {
        $0.indexes = $0.indexes ?? IndexTable()
        $0.indexes?.catalog = catalog
      }
    }
    for group in folder.groups where group < layout.groupCount {
      try folder.write(group, layout, appVersion: appVersion, beforeEach: beforeEach) {
        [machines] in machines[Int($0)]!
      }
    }
  }
}

extension ActorRecord.Message {
  fileprivate var envelope: Envelope { Envelope(actor: actor, invocation: invocation) }
}

extension TurnEffects.Timer {
  init(_ message: ActorRecord.Message, deadline: UInt64) {
    self.init(name: message.timer ?? "", setting: (deadline, message.invocation))
  }
}

extension AppRestore {
  /// - Parameter types: The names of the app's actor types.
  package init(actorsFrom path: String, types: Set<String>, _ options: ActorOptions) {
    self.init(from: path) { backup, folder, progress in
      try backup.check(isOfActors: true, appVersion: options.appVersion)
      // Its idempotency keys may have digests.
      folder.requireLatestVersion()
      let cut = backup.manifest.cut
      var shards = RestoredShards(
        in: folder, options, appVersion: cut.appVersion, time: cut.time)
      var found = Set<String>()
      try backup.readActors(progress: progress) { (type, key, state: StoredState) in
        if type != UniqueClaim.typeName { found.insert(type) }
        try shards.add(state, of: ActorAddress(type: type, key: key))
      } record: {
        try shards.add($0)
      }
      // Some unknown types are fine: a running cluster also keeps those that the app has dropped.
      guard found.isEmpty || !found.isDisjoint(with: types) else {
        throw ReplicationError(
          .foreignFolder,
          "\(path) is a backup of cluster \"\(cut.cluster)\" with the actor types "
            + "\(found.sorted()), none of which is in `actors`. Restore it with the app that wrote it"
        )
      }
      try shards.finish(sourceCount: backup.shards.count) { try progress(backup.shards.count) }
    }
  }
}

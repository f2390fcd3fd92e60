import CycladesState

extension AppBackup {
  /// Reads the actors of all shards.
  ///
  /// Messages that were on their way are `waiting` too, after those that had arrived, and in the order
  /// of each sender. So no record is `outgoing` or `delivered`.
  package func readActors<Value: BackedUpValue>(
    _ selection: StateSelection = .all, progress: (_ completedShards: Int) throws -> Void,
    state: (_ type: String, _ key: String, Value) throws -> Void,
    record: (ActorRecord) throws -> Void
  ) throws {
    var outgoing: [(message: ActorRecord.Message, source: Int, target: Int, index: UInt64)] = []
    var delivered: [Int: [Int: UInt64]] = [:]
    for shard in shards {
      try progress(shard)
      try readActors(of: shard, selection, state: state) {
        switch $0 {
        case .outgoing(let message, let target, let index):
          outgoing.append((message, shard, target, index))
        case .delivered(let source, let index): delivered[shard, default: [:]][source] = index
        default: try record($0)
        }
      }
    }
    for sent in outgoing where sent.index > delivered[sent.target]?[sent.source] ?? 0 {
      try record(.waiting(message: sent.message, failures: nil, crashes: nil))
    }
  }

  /// Reads the file of one shard. What it passes on is verified only once it has returned.
  package func readActors<Value: BackedUpValue>(
    of shard: Int, _ selection: StateSelection = .all,
    state: (_ type: String, _ key: String, Value) throws -> Void,
    record: (ActorRecord) throws -> Void
  ) throws {
    let parts = try parts(of: shard)
    var parser = ActorItemParser<Value>(name: parts.name, selection, readsRecords: true)
    while let part = try parts.next() { try parser.parse(part, state: state, record: record) }
    try parser.finish()
  }

  /// Writes a snapshot of a cluster that has one shard in memory.
  package static func write(
    _ actors: any ActorRecordSource, types: [String], appVersion: Int, time: UInt64, to path: String
  ) throws {
    let directory = try BackupDirectory.make(path)
    let file = try BackupDirectory.Writer(shard: 0, in: directory)
    try ActorRecordWriter.write(to: file.add) {
      $0.takesIndexes = false
      $0.types = types
      try actors.write(to: &$0, effects: nil, shardCount: 1)
    }
    let cut = Cut(cluster: "", appVersion: appVersion, time: time, slot: 0, round: 0)
    let manifest = Manifest(id: 0, cut: cut, shards: [try file.finish()], types: types)
    try directory.finish(BackupDirectory.appManifest, with: manifest.encoded())
  }
}

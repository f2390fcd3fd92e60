package import CycladesOperations
public import CycladesReplicated
import CycladesReplication
import CycladesState
public import FoundationEssentials

/// The actors of a backup, of an archive at one time, or of a cluster at one instant. It needs no running node.
///
/// ```swift
/// let close = try await ActorBackup(archive: "/backups/archive", at: endOfMonth, actors: [Invoice.self])
/// for try await (key, invoice) in close.states(of: Invoice.self) { … }
/// ```
///
/// For an archive or a cluster it has a copy in `TMPDIR`, which is removed with this object and its scans.
public final class ActorBackup: ActorSource {
  /// When the actors were as it has them.
  public let time: Date
  /// Its folder, which a job can take as input while this object exists.
  public var folder: String { backup.directory.path }

  package let backup: AppBackup
  private let offline: ActorCluster
  private let copy: TemporaryCopy?

  /// Opens the folder of a backup.
  ///
  /// - Parameters:
  ///   - folder: On this machine.
  ///   - actors: The types to be read.
  /// - Throws: If it is no complete backup of actors.
  public convenience init(_ folder: String, actors: [any DurableActor.Type])
    async throws(ReplicationError)
  {
    try await self.init(folder, ActorTypes(actors), copy: nil)
  }

  /// Rebuilds the actors of an archive as they were at a time.
  ///
  /// - Parameters:
  ///   - archive: Its folder, to which an archiver may still be writing.
  ///   - time: `nil` for the latest. The result is at most five seconds older, and never newer.
  ///   - actors: The types to be read.
  ///   - progress: Called after each shard.
  /// - Throws: As ``ActorCluster/makeBackup(from:at:to:progress:)`` does.
  public convenience init(
    archive: String, at time: Date?, actors: [any DurableActor.Type],
    progress: (@Sendable (BackupProgress) -> Void)? = nil
  ) async throws(ReplicationError) {
    let (types, copy) = (try ActorTypes(actors), try TemporaryCopy())
    let made = try await ActorCluster.replay(
      archive, through: time, to: copy.path, failingAs: "the archive was not read", progress)
    try await self.init(copy.path, types, copy: copy, time: made)
  }

  fileprivate init(_ folder: String, _ types: ActorTypes, copy: TemporaryCopy?, time: Date? = nil)
    async throws(ReplicationError)
  {
    do {
      backup = try await SystemBackupRuntime().offload { try AppBackup(actorsAt: folder) }
    } catch {
      throw error as? ReplicationError ?? ReplicationError(.ioFailed, "\(error)")
    }
    self.time = time ?? Date(timeIntervalSince1970: Double(backup.manifest.cut.time) / 1000)
    self.copy = copy
    offline = types.offline()
  }

  /// The keys and states of its actors of a type, migrated and in no particular order.
  ///
  /// The scan throws when it reaches a damaged part, and from then on.
  public func states<Actor: DurableActor>(of type: Actor.Type, keyPrefix: String = "") -> ActorScan<
    Actor
  > {
    ActorScan(source: self, keyPrefix: keyPrefix) { [self] in
      try backup.check(has: Actor.typeName)
      let reader = try StateReader<Actor>(in: offline)
      return (reader, BackupPages(of: self, .init(type: Actor.typeName, keyPrefix: keyPrefix)))
    }
  }

  /// Returns itself, because it does not change.
  public func snapshot(of types: [any DurableActor.Type]) throws -> ActorBackup {
    for type in types { try backup.check(has: type.typeName) }
    return self
  }
}

extension ActorCluster: ActorSource {
  /// Copies the states of some types, and the messages to them, as they were at one instant during the call.
  ///
  /// The cluster serves meanwhile, as during a backup. The copy can be read, but not restored.
  public func snapshot(of actors: [any DurableActor.Type]) async throws -> ActorBackup {
    let (types, copy) = (try ActorTypes(actors), try TemporaryCopy())
    for type in actors where self.types[type] == nil {
      throw ActorError(
        .unknownActor, ActorAddress(type: type.typeName, key: ""), .notDone,
        "list its type in `actors`")
    }
    let names = types.names.sorted()
    guard
      var coordinator = client.map({ BackupCoordinator($0.link) })
        ?? backend.sharded?.backupCoordinator
    else {
      let memory = await runtimes[0].call { ($0.access as? MemoryShard)?.machine(of: 0)?.state }
      guard let state = memory ?? nil else {
        throw ReplicationError(
          .notDone, "a stopped or simulated cluster has no snapshot (not done)")
      }
      try await SystemBackupRuntime().offload { [options] in
        try AppBackup.write(
          state, types: names, appVersion: options.appVersion, time: 0, to: copy.path)
      }
      return try await ActorBackup(copy.path, types, copy: copy, time: now)
    }
    // A backup would try for three times `callTimeout`, and a client would not learn the shard.
    try await withThrowingDiscardingTaskGroup { group in
      for shard in 0..<options.shards {
        group.addTask { let _: Bool = try await self.read(.probe, of: shard) }
      }
    }
    coordinator.types = names
    try await coordinator.backUp(to: copy.path, reporting: nil)
    return try await ActorBackup(copy.path, types, copy: copy)
  }
}

extension AppBackup {
  init(actorsAt path: String) throws(ReplicationError) {
    try self.init(path: path)
    try check(isOfActors: true, appVersion: .max, mayBeSnapshot: true)
  }

  func check(has type: String) throws(ReplicationError) {
    guard let types = manifest.types, !types.contains(type) else { return }
    throw ReplicationError(
      .notDone, "the snapshot has only \(types). Take one with \(type) too (not done)")
  }
}

/// The states of a backup, one part at a time. Unchecked: each step waits for its thread.
private final class BackupPages: StatePages, @unchecked Sendable {
  private let owner: ActorBackup
  private let selection: StateSelection
  private var shards: Range<Int>
  private var open: (file: OpenFile, reader: BackupFileReader)?
  private var failure: (any Error)?

  init(of owner: ActorBackup, _ selection: StateSelection) {
    self.owner = owner
    self.selection = selection
    shards = owner.backup.shards
  }

  nonisolated(nonsending) func next() async throws -> Page? {
    if let failure { throw failure }
    if shards.isEmpty { return nil }
    do { return try await SystemBackupRuntime().offload(read) } catch {
      failure = error
      throw error
    }
  }

  @Sendable private func read() throws -> Page {
    var page: Page = []
    for _ in 0..<64 where page.isEmpty {
      guard let shard = shards.first else { break }
      let found = BackupFile(shard, of: owner.backup)
      let (file, reader) =
        try open ?? (OpenFile(reading: found.path), BackupFileReader(found, selection))
      let hasMore = try reader.step(
        { count, _ in try file.bytes(upTo: count) }, state: { page.append(($0, $1)) })
      open = hasMore ? (file, reader) : nil
      if !hasMore { shards.removeFirst() }
    }
    return page
  }
}

import CycladesOperations
public import CycladesReplicated
import CycladesState
import CycladesTransport

extension ActorCluster {
  /// Checks that a release reads every type, state and timer of a backup, and keeps or can fill its
  /// indexes, for example in an app's CI. It starts no node, and runs no method.
  ///
  /// - Parameters:
  ///   - actors: As for `start`.
  ///   - options: As for `start`.
  ///   - backup: The folder of a backup.
  /// - Throws: `incompatibleVersion` with the number of problems and the first ten, or the error of a
  ///   backup that is damaged or of a later app version.
  public static func checkRelease(
    actors: [any DurableActor.Type], options: ActorOptions = ActorOptions(), against backup: String
  ) async throws(ReplicationError) {
    let types = try ActorTypes(actors, options)
    try await types.checkMethods()
    let reader = ReleaseReader(types, options)
    var owners: [[UInt8]: String] = [:]
    var hasDroppedIndex = false
    var (count, messages, seenTypes) = (0, [String](), Set<String>())
    let note = { (problem: ReleaseProblem?) in
      guard let problem else { return }
      count += 1
      if messages.count < AppStatus.Actors.rowsMax { messages.append(problem.message) }
    }
    do {
      let opened = try await SystemBackupRuntime().offload { try AppBackup(path: backup) }
      try opened.check(isOfActors: true, appVersion: options.appVersion)
      for try await page in opened.pages() {
        defer { page.taken.set(.success(())) }
        if !hasDroppedIndex,
          let problem = page.catalogs.compactMap(reader.problem(withIndexesOf:)).first
        {
          hasDroppedIndex = true
          note(problem)
        }
        for (actor, state, entries, catalog) in page.states {
          if seenTypes.insert(actor.type).inserted { note(reader.problem(withType: actor.type)) }
          var problem = await reader.problem(with: state, of: actor, owners: &owners)
          if problem == nil, case let kept = reader.keptIndexes(of: actor.type, in: catalog),
            !kept.isEmpty
          {
            problem = await reader.problem(with: state, of: actor, indexes: kept, stored: entries)
          }
          note(problem)
        }
        for (name, message) in page.timers { note(await reader.problem(withTimer: name, message)) }
      }
      try Task.checkCancellation()
    } catch {
      throw ReplicationError(notDone: "the release was not checked", because: error)
    }
    if count == 0 { return }
    throw ReplicationError(
      .incompatibleVersion,
      "this release has \(count) \(count == 1 ? "problem" : "problems") with \(backup):"
        + messages.map { "\n- " + $0 }.joined())
  }

  /// Deletes the stored actors of a type in ``ActorOptions/retiredTypes``, with their timers and messages.
  ///
  /// - Returns: The number of actors.
  @discardableResult public func deleteActors(ofRetiredType name: String) async throws -> Int {
    guard options.retiredTypes.contains(name) else {
      throw ReplicationError(
        .notDone, "\(name.debugDescription) is not in `retiredTypes` (not done)")
    }
    let concurrency = 256
    return try await withThrowingTaskGroup(of: Void.self) { deletions in
      var count = 0
      for try await key in ActorKeys(cluster: self, type: name) {
        if count >= concurrency { try await deletions.next() }
        count += 1
        deletions.addTask {
          _ = try await self.call(ActorAddress(type: name, key: key), .deletionWithMessages, nil)
        }
      }
      try await deletions.waitForAll()
      return count
    }
  }

  /// The check of a release at a node's start, for a simulation.
  package func admitRelease(in directory: String) async throws(ReplicationError) {
    try await releaseCheck?.admit(in: directory)
  }

  /// One round of the background check, for a simulation.
  package func scanDueReplicas() async { await releaseCheck?.scanDueReplicas {} }
}

extension AppBackup {
  fileprivate struct Page: Sendable {
    var catalogs: [IndexCatalog] = []
    /// Each with what the indexes have of it, and the catalog of its shard.
    var states: [(ActorAddress, StoredState, IndexEntries, IndexCatalog?)] = []
    var timers: [(String, Envelope)] = []
    var byteCount = 0
    /// The reader waits for this, so memory has one page at a time.
    let taken = ThreadOutcome<Void>()
  }

  /// Reads the states and timers on a thread of its own.
  fileprivate func pages() -> AsyncThrowingStream<Page, any Error> {
    let (stream, output) = AsyncThrowingStream<Page, any Error>.makeStream()
    let isStarted = startThread(name: "backup") {
      var (page, catalog, entries) = (Page(), IndexCatalog?.none, IndexEntries?.none)
      func flush(adding byteCount: Int) throws {
        page.byteCount += byteCount
        guard page.byteCount >= 1 << 20 else { return }
        let full = exchange(&page, with: Page())
        output.onTermination = { _ in full.taken.set(.success(())) }
        guard case .enqueued = output.yield(full) else { throw CancellationError() }
        try full.taken.wait()
      }
      do {
        for shard in shards {
          try readActors(of: shard) { (type, key, state: StoredState) in
            page.states.append(
              (ActorAddress(type: type, key: key), state, entries.take() ?? IndexEntries(), catalog)
            )
            try flush(adding: state.entryByteCount)
          } record: { record in
            switch record {
            case .timer(let message, _), .waiting(let message, _, _):
              guard let name = message.timer else { return }
              let envelope = Envelope(actor: message.actor, invocation: message.invocation)
              page.timers.append((name, envelope))
              try flush(adding: envelope.byteCount)
            case .indexCatalog(let bytes):
              catalog = try bytes.decoded() as IndexCatalog
              page.catalogs.append(catalog!)
            case .indexEntries(let bytes): entries = IndexEntries(bytes: bytes)
            default: break
            }
          }
        }
        output.yield(page)
        output.finish()
      } catch {
        output.finish(throwing: error)
      }
    }
    if !isStarted { output.finish(throwing: ReplicationError(.ioFailed, "cannot start a thread")) }
    return stream
  }
}

import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesState
import Synchronization

/// A built-in call that changes an actor in its turn, without a method of the app. It needs cluster version 9.
enum Repair: Codable {
  /// Applies a `StateChange`, if any, to the stored state that has this digest.
  case edit(digest: UInt64?, appVersion: Int, change: SmallBytes?, isDelta: Bool)
  /// Gives whether there was a message that had failed.
  case setAsideFirstMessage
  /// Stores the state in its new form once the caller's app version is in force, and gives a `Migration`.
  case migrate(appVersion: Int)

  enum Migration: Int, Codable { case stored, unchanged, awaitsAppVersion }

  static let method = "repair"

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }
}

extension StoredState {
  var digest: UInt64 { withRow { WireHeader.checksum(ofBody: $0, cluster: 0).low } }
}

// What a worker does with a repair.
extension ActorCluster {
  nonisolated(nonsending) func performRepair(_ run: MethodRun, _ type: ActorType) async {
    run.turn.method = Repair.method
    var arguments = run.work.arguments.makeIterator()
    guard let repair: Repair = try? arguments.next()?.decoded() else {
      return run.result = .failure(.unknownMethod, "upgrade node \(node)")
    }
    do {
      try await Turn.$current.withValue(run.turn) {
        switch repair {
        case .edit(let digest, let appVersion, let bytes, let isDelta):
          let old = try await committedState(for: run)
          guard old?.digest == digest || planted("staleEdit"), appVersion == run.rules.appVersion
          else {
            return run.result = .failure(
              .changed, "it has changed since it was inspected; inspect it again")
          }
          guard let bytes else { return }
          try await edit(old, by: StateChange(bytes: bytes, isDelta: isDelta), run, type)
        case .setAsideFirstMessage: try await setAsideFirstMessage(run)
        case .migrate(let version):
          let outcome = try await migrate(run, type, atAppVersion: max(version, options.appVersion))
          if run.result.isValue { run.result = .value(try SmallBytes(encoding: outcome)) }
        }
      }
    } catch let error as ActorError {
      run.result = .failure(error.code, error.message)
    } catch let damage as RunError {
      run.result =
        damage.isPermanent ? damage.result(.notDone) : .failure(.timeout, "it awaits a repair")
    } catch {
      run.result = .failure(.coding, "node \(node) cannot read the edited state: \(error)")
    }
  }

  /// Waits for the commits of the actor's earlier runs, which a pipelined one is ahead of.
  private nonisolated(nonsending) func settledRuntime(for run: MethodRun) async throws -> (
    RuntimeHandle, UInt32
  ) {
    let shard = UInt32(run.turn.actor.key.shard(among: options.shards))
    let runtime = runtime(of: Int(shard))
    if run.rules.runsAhead, await !runtime.awaitCommits(in: shard) { throw shardHasMoved(run) }
    return (runtime, shard)
  }

  private func shardHasMoved(_ run: MethodRun) -> ActorError {
    ActorError(.timeout, run.turn.actor, .notDone, "its shard has moved")
  }

  private nonisolated(nonsending) func committedState(for run: MethodRun) async throws
    -> StoredState?
  {
    if run.instance == nil { return run.storedState }
    let (runtime, shard) = try await settledRuntime(for: run)
    guard let found = await runtime.committedState(of: run.turn.actor, in: shard) else {
      throw shardHasMoved(run)
    }
    return try found.get()
  }

  private nonisolated(nonsending) func edit(
    _ old: StoredState?, by change: StateChange, _ run: MethodRun, _ type: ActorType
  ) async throws {
    var new = change.isDelta ? old ?? StoredState() : StoredState(bytes: change.bytes)
    if change.isDelta { change.bytes.withBytes { new.apply(delta: $0) } }
    let growth = new.byteCount - (old?.byteCount ?? 0)
    if growth > max(0, run.rules.room) || run.rules.mustFreeSpace && change.bytes.count > -growth {
      throw memoryError(of: run.turn.actor)
    }
    run.isLoading.store(!new.collections.isEmpty, ordering: .relaxed)
    defer { run.isLoading.store(false, ordering: .relaxed) }
    try await type.states.index(new, replacing: old, run, self)
    run.instance = nil
    run.state = change
    run.effects = TurnEffects(isEdit: true)
  }

  private nonisolated(nonsending) func setAsideFirstMessage(_ run: MethodRun) async throws {
    let (runtime, shard) = try await settledRuntime(for: run)
    let found = await runtime.call { [actor = run.turn.actor] in
      $0.access.machine(of: shard).map { $0.state.mailbox(of: actor)?.firstFailed?.number ?? 0 }
    }
    guard let number = found ?? nil else { throw shardHasMoved(run) }
    if number != 0 {
      run.effects = TurnEffects(setsAside: number)
      // A pipelined actor must not run ahead of this commit, to the same message.
      run.instance = nil
    }
    run.result = .value(try SmallBytes(encoding: number != 0))
  }

  private nonisolated(nonsending) func migrate(
    _ run: MethodRun, _ type: ActorType, atAppVersion version: Int
  ) async throws -> Repair.Migration {
    guard run.rules.appVersion >= version else { return .awaitsAppVersion }
    guard let stored = try await committedState(for: run) else { return .unchanged }
    // An active instance may have entries that it has never decoded.
    run.instance = nil
    run.storedState = stored
    run.migrates = true
    defer {
      run.migrates = false
      run.instance = nil
    }
    await type.perform(run, nil, self)
    return run.state == nil ? .unchanged : .stored
  }
}

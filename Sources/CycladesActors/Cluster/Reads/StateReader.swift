import CycladesState
import CycladesTransport

/// Decodes stored states as an activation would, with migrations and defaults. It runs no method.
package struct StateReader<Actor: DurableActor>: Sendable {
  let shared: ActorInstance<Actor>.Shared
  private let cluster: ActorCluster

  init(in cluster: ActorCluster) throws(ActorError) {
    guard let type = cluster.types[Actor.self] else {
      throw ActorError(.unknownActor, Self.address(""), .notDone, "list its type in `actors`")
    }
    shared = type.states as! ActorInstance<Actor>.Shared
    self.cluster = cluster
  }

  /// For a process without a cluster.
  package init() throws { try self.init(in: ActorTypes([Actor.self]).offline()) }

  package static func address(_ key: String) -> ActorAddress {
    ActorAddress(type: Actor.typeName, key: key)
  }

  static func failure(_ error: any Error, of key: String) -> ActorError {
    ActorError(
      .coding, address(key), .notDone,
      "its stored state does not decode as \(Actor.State.self): \(error). It is intact; make the type or "
        + "its `stateCodec` read it")
  }

  nonisolated(nonsending) func load(_ stored: StoredState, key: String) async throws(ActorError)
    -> (state: Actor.State, loader: StateLoader)
  {
    do {
      if let loaded = try shared.loadAtOnce(stored, key: key) { return loaded }
      return try await shared.load(stored, of: Self.address(key), in: cluster)
    } catch {
      throw Self.failure(error, of: key)
    }
  }

  nonisolated(nonsending) func isOutdated(_ stored: StoredState, key: String) async throws -> Bool {
    let (state, loader) = try await load(stored, key: key)
    return loader.hasEarlierForm(of: state, shared.codec)
  }

  /// Takes the first states of a page, as far as they need neither defaults nor collections.
  func decodeCurrent(
    from page: inout StatePages.Page.SubSequence,
    into states: inout [(key: String, state: Actor.State)]
  ) {
    let codec = shared.codec
    while let (key, stored) = page.first, stored.collections.isEmpty {
      do { states.append((key, try stored.bytes.withBytes { try codec.decode($0) })) } catch {
        return
      }
      page.removeFirst()
    }
  }

  /// For a thread that may block. Only an instance knows the defaults, and only a task can ask it.
  func waitForState(_ stored: StoredState, key: String) throws -> Actor.State {
    do {
      if let loaded = try shared.loadAtOnce(stored, key: key) { return loaded.state }
    } catch {
      throw Self.failure(error, of: key)
    }
    let outcome = ThreadOutcome<Actor.State>()
    Task.detached(executorPreference: MethodExecutor.shared) {
      do { outcome.set(.success(try await load(stored, key: key).state)) } catch {
        outcome.set(.failure(error))
      }
    }
    return try outcome.wait()
  }
}

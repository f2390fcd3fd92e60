import CycladesState
import Distributed
import Synchronization

/// An activated actor, which knows what a commit must store of it. Unchecked: one run at a time
/// owns it.
final class ActorInstance<Actor: DurableActor>: @unchecked Sendable {
  /// What all instances of the type share.
  final class Shared: Sendable {
    let codec = Actor.stateCodec
    /// The encoded initial value, or `.some(nil)` if it differs between instances.
    fileprivate let initial = Mutex<SmallBytes??>(nil)
  }

  /// Where the next activation would get this state from.
  private enum Origin {
    case stored
    /// An initial value or a migration, which the app's next release may change.
    case code
    /// The same, but different each time, as with `UUID()`.
    case chance
  }

  let actor: Actor
  private let shared: Shared
  /// As of the last commit.
  private var state = SmallBytes.empty
  private var origin = Origin.stored
  private let wasStored: Bool

  /// Enough to notice an initial `Bool.random()`.
  private static var initialSamples: Int { 20 }

  init(_ stored: StoredState?, _ shared: Shared, in cluster: ActorCluster) async throws {
    self.shared = shared
    actor = Actor(actorSystem: cluster)
    wasStored = stored != nil
    state = try await load(stored, into: actor)
    if let stored {
      if state.elementsEqual(stored) { return }
      let earlier = exchange(&state, with: try await load(stored, into: actor))
      origin = earlier.elementsEqual(state) ? .code : .chance
    } else {
      origin =
        try await constantInitial(in: cluster)?.elementsEqual(state) == true ? .code : .chance
    }
  }

  /// Returns the state as this release encodes it.
  private func load(_ stored: SmallBytes?, into actor: Actor) async throws -> SmallBytes {
    try await actor.whenLocal { [shared] actor in
      if let stored { actor.state = try stored.withBytes { try shared.codec.decode($0) } }
      return try shared.codec.bytes(of: actor.state)
    }!
  }

  private func constantInitial(in cluster: ActorCluster) async throws -> SmallBytes? {
    if let known = shared.initial.withLock({ $0 }) { return known }
    var constant = Optional(state)
    for _ in 0..<Self.initialSamples where constant != nil {
      let sample = try await load(nil, into: Actor(actorSystem: cluster))
      if !sample.elementsEqual(state) { constant = nil }
    }
    shared.initial.withLock { $0 = .some(constant) }
    return constant
  }

  /// The state that the commit of a method must store, if any.
  ///
  /// An assignment of the same value cannot be told from none. So a state that is not stored yet is
  /// stored even if it is unchanged, unless the method is known to only read it.
  func change(_ request: ChangeRequest, in cluster: ActorCluster) async throws(ActorError)
    -> StateChange?
  {
    func refusal(_ code: ActorError.Code, _ reason: String) -> ActorError {
      ActorError(code, actor.id, .notDone, reason)
    }
    let current: SmallBytes?
    do {
      current = try await actor.whenLocal { [shared] actor -> SmallBytes? in
        if let deleted = request.deletedState, try actor.comparableState().elementsEqual(deleted) {
          return nil
        }
        return try shared.codec.bytes(of: actor.state)
      }!
    } catch {
      throw refusal(.coding, "its state cannot be encoded: \(error)")
    }
    guard let current else { return nil }
    let hasChanged = request.deletes || !current.elementsEqual(state)
    if !hasChanged,
      origin == .stored || origin == .code && request.isReadOnly && !request.hasEffects
    {
      return nil
    }
    // A state above a lowered limit may still shrink.
    if current.count > max(cluster.options.stateBytesMax, state.count) {
      throw refusal(.tooLarge, "its state would have \(current.count) bytes, above `stateBytesMax`")
    }
    do { try current.withBytes { try shared.codec.checkReadable($0) } } catch {
      // What release 0.3.0 stored unchecked can still be read.
      if wasStored, !hasChanged { return nil }
      throw refusal(.coding, "its state could not be read back: \(error)")
    }
    state = current
    origin = .stored
    return StateChange(bytes: current)
  }

  /// Returns to the state after the last `change` that did not throw, with the actor's other
  /// properties reset. False if the instance must be discarded instead.
  func rollBack(in cluster: ActorCluster) async -> Bool { false }
}

extension DurableActor {
  /// Equal bytes for equal states, which an app's own codec may not give.
  func comparableState() throws -> DeletedState {
    try (try? SmallBytes(encoding: state)) ?? Self.stateCodec.bytes(of: state)
  }
}

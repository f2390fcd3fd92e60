import CycladesPlanted
import CycladesState
import Distributed
import Synchronization

/// An activated actor, which knows what a commit must store of it. Unchecked: one run at a time
/// owns it.
final class ActorInstance<Actor: DurableActor>: @unchecked Sendable {
  /// What all instances of the type share.
  final class Shared: Sendable {
    let codec = Actor.stateCodec
    let indexes = IndexDefinitions<Actor>()
    /// Set when an entry has failed to decode in a method.
    fileprivate let decodesEagerly = Atomic(false)
    /// The keys of large actors that `check` has found half migrated. Only decoded entries are rewritten.
    let migrating = Mutex<Set<ExactString>>([])
    fileprivate let isValue = ValueSemantics.hold(for: Actor.State.self)
    /// The encoded initial value, or `.some(nil)` if it differs between instances.
    fileprivate let initial = Mutex<SmallBytes??>(nil)
    /// `.some(nil)` if the state is a computed property.
    fileprivate let memory = Mutex<StateMemory??>(nil)
    fileprivate let change = withoutHop {
      (actor: isolated Actor, instance: ActorInstance, request: ChangeRequest) in
      try instance.change(of: actor, request)
    }
    /// The initial value with which `check` fills in defaults.
    private let checkedInitial = Mutex<[UInt8]?>(nil)

    fileprivate func initialValue(in cluster: ActorCluster) async throws -> [UInt8] {
      try await Actor(actorSystem: cluster).whenLocal { [codec] in try codec.encode($0.state) }!
    }

    /// Decodes a state, and throws if an actor could not be activated with it. It runs none of its methods.
    nonisolated(nonsending) func check(
      _ stored: StoredState, of address: ActorAddress, in cluster: ActorCluster
    )
      async throws -> Actor.State
    {
      try await load(stored, of: address, in: cluster).state
    }

    /// Like `check`, with what has decoded the state.
    nonisolated(nonsending) func load(
      _ stored: StoredState, of address: ActorAddress, in cluster: ActorCluster
    ) async throws -> (state: Actor.State, loader: StateLoader) {
      if let loaded = try loadAtOnce(stored, key: address.key) { return loaded }
      let value = try await Turn.withOwn(of: address) { try await initialValue(in: cluster) }
      checkedInitial.withLock { $0 = value }
      return try loadAtOnce(stored, key: address.key)!
    }

    /// `nil` if the state may need defaults, and `load` has yet to find them.
    func loadAtOnce(_ stored: StoredState, key: String) throws
      -> (state: Actor.State, loader: StateLoader)?
    {
      var loader = StateLoader(stored, dropping: codec.dropped)
      defer {
        if loader.hasLargeStaleCollection {
          migrating.withLock { _ = $0.insert(.init(key)) }
        }
      }
      do {
        return (try loader.decode(codec), loader)
      } catch  where codec.isIncremental {
        guard let initial = checkedInitial.withLock({ $0 }) else { return nil }
        loader = StateLoader(stored, dropping: codec.dropped, initialValues: [initial])
        return (try loader.decode(codec), loader)
      }
    }
  }

  /// Replaced after a throw, and while a task of an earlier method refers to it.
  private(set) var actor: Actor
  private let shared: Shared
  private var tracker = StateTracker()
  /// What the last `ChangeRequest` has asked for. No activation computes them, because the closure of a new
  /// index may trap on an old state.
  private(set) var indexValues = (old: IndexEntries(), new: IndexEntries())
  private var isStored: Bool
  /// `nil` if all entries are decoded at activation.
  let lazyFailure: LazyFailure?
  private let memory: StateMemory?
  /// The state as of the last commit; `nil` if a method could change a copy too.
  private var saved: Actor.State?
  /// The bits that `saved` had in the actor.
  private var bits = SmallBytes.empty
  /// The state after the last method, if a task that it has started may still change that.
  private var stateAfterMethod: ComparableState?
  /// The instances that tasks of earlier methods still refer to, with the state that each was left with.
  private var retired: [(actor: Actor, state: ComparableState)] = []
  /// The stored state, while that gives another value at each activation, as by a default of `UUID()`.
  private var randomSource: StoredState?

  /// Enough to notice an initial `Bool.random()`.
  private static var initialSamples: Int { 20 }
  /// Each is compared before each method. A change of an older one has no effect either, but is not reported.
  private static var retiredMax: Int { 16 }

  /// - Parameter isReadable: Whether this release is known to read the state.
  init(
    _ stored: StoredState?, _ shared: Shared, in cluster: ActorCluster, isReadable: Bool
  ) async throws {
    lazyFailure = isReadable && !shared.decodesEagerly.load(ordering: .relaxed) ? .init() : nil
    self.shared = shared
    isStored = stored != nil
    memory = try await Self.memory(shared, in: cluster)
    actor = Actor(actorSystem: cluster)
    guard let stored else {
      let constant = try await constantInitial(in: cluster)
      try await actor.whenLocal { try self.begin(constant, in: $0) }
      return
    }
    // Defaults come second, so that a type's own handling of a missing field stays in force.
    do {
      try await actor.whenLocal { try self.load(stored, initialValues: nil, into: $0) }
    } catch  where shared.codec.isIncremental {
      let values = try await [shared.initialValue(in: cluster), shared.initialValue(in: cluster)]
      try await actor.whenLocal { try self.load(stored, initialValues: values, into: $0) }
    }
  }

  private func begin(_ constant: SmallBytes?, in actor: isolated Actor) throws {
    let bytes = try shared.codec.bytes(of: actor.state)
    tracker = StateTracker(initial: bytes, isConstant: constant?.elementsEqual(bytes) == true)
    save(actor.state, of: actor)
  }

  private func load(_ stored: StoredState, initialValues: [[UInt8]]?, into actor: isolated Actor)
    throws
  {
    var onFailure: (@Sendable (any Error) -> Void)?
    if let lazyFailure {
      onFailure = { [shared] error in
        shared.decodesEagerly.store(true, ordering: .relaxed)
        lazyFailure.record(
          "a stored entry of \(Actor.typeName) does not decode: \(error). It is intact")
      }
    }
    tracker = try StateTracker(
      stored, shared.codec, initialValues: initialValues, onLazyFailure: onFailure
    ) {
      actor.state = $0
      return actor.state
    }
    if tracker.isRandom { randomSource = stored }
    // Such a state has no saved copy for its old values.
    if !shared.isValue { indexValues.new = shared.indexes.values(of: actor.state, actor.key) }
    save(actor.state, of: actor)
  }

  /// Asks a spare instance, because the access runs the property's observers.
  private static func memory(_ shared: Shared, in cluster: ActorCluster) async throws
    -> StateMemory?
  {
    if let known = shared.memory.withLock({ $0 }) { return known }
    let memory = try await Actor(actorSystem: cluster).whenLocal { [codec = shared.codec] in
      let before = try? ComparableState($0.state, codec)
      let isComparable = (try? before?.equals($0.state, codec)) == true
      let memory = StateMemory(of: &$0.state, in: $0)
      if isComparable, (try? before?.equals($0.state, codec)) == false { throw ChangingObserver() }
      return memory
    }!
    shared.memory.withLock { $0 = .some(memory) }
    return memory
  }

  private func constantInitial(in cluster: ActorCluster) async throws -> SmallBytes? {
    if let known = shared.initial.withLock({ $0 }) { return known }
    func sample() async throws -> SmallBytes {
      try await Actor(actorSystem: cluster).whenLocal { [shared] in
        try shared.codec.bytes(of: $0.state)
      }!
    }
    var constant = Optional(try await sample())
    for _ in 1..<Self.initialSamples where constant != nil {
      if try await !sample().elementsEqual(constant!) { constant = nil }
    }
    shared.initial.withLock { $0 = .some(constant) }
    return constant
  }

  // MARK: The saved copy

  private func save(_ state: Actor.State, of actor: isolated Actor) {
    guard shared.isValue else { return }
    saved = .some(state)
    withBits(of: state, in: actor) { bits.assign($0) }
  }

  @inline(__always) private func withBits<Result>(
    of state: Actor.State, in actor: isolated Actor, _ body: (RawSpan) -> Result
  ) -> Result {
    guard let memory else { return StateMemory.withBits(of: state, body) }
    return memory.withBits(in: actor, body)
  }

  // MARK: Between methods

  var mayHaveTasks: Bool { stateAfterMethod != nil || !retired.isEmpty }

  /// Whether a task has changed the state since its method returned. If not, the next method gets an
  /// instance that no such task refers to.
  nonisolated(nonsending) func hasStrayChange(in cluster: ActorCluster) async -> Bool {
    if let earlier = stateAfterMethod.take() {
      let hasTasks = !isSolelyOwned(&actor)
      if await hasChanged(actor, since: earlier) { return true }
      if hasTasks { await retire(leaving: earlier, in: cluster) }
    }
    for index in retired.indices.reversed() {
      let hasTasks = !isKnownUniquelyReferenced(&retired[index].actor)
      if await hasChanged(retired[index].actor, since: retired[index].state) { return true }
      if !hasTasks { retired.remove(at: index) }
    }
    return false
  }

  private nonisolated(nonsending) func hasChanged(_ actor: Actor, since earlier: ComparableState)
    async -> Bool
  {
    await actor.whenLocal { [shared] in (try? earlier.equals($0.state, shared.codec)) != true }!
  }

  private nonisolated(nonsending) func retire(
    leaving state: ComparableState, in cluster: ActorCluster
  ) async {
    // A copy of a class would share its fields, so such a state is decoded.
    guard let copy = saved ?? state.decoded(shared.codec) else { return }
    retired = retired.suffix(Self.retiredMax - 1) + [(actor, state)]
    await replaceActor(with: copy, in: cluster)
  }

  private nonisolated(nonsending) func replaceActor(
    with state: Actor.State, in cluster: ActorCluster
  ) async {
    actor = Actor(actorSystem: cluster)
    await actor.whenLocal { actor in
      actor.state = state
      self.save(actor.state, of: actor)
    }
  }

  private func expectStrayChanges(of actor: isolated Actor) {
    stateAfterMethod = try? ComparableState(actor.state, shared.codec)
    // An encoding with a nonce cannot be compared.
    if !shared.isValue, (try? stateAfterMethod?.equals(actor.state, shared.codec)) != true {
      stateAfterMethod = nil
    }
  }

  @inline(__always) private func isUntouched(_ state: Actor.State, of actor: isolated Actor) -> Bool
  {
    shared.isValue
      && withBits(of: state, in: actor) { now in bits.withBytes { $0.hasSameBytes(as: now) } }
  }

  /// The indexes whose value would be another at the next activation.
  nonisolated(nonsending) func randomIndexes(in cluster: ActorCluster) async -> [IndexID] {
    guard let randomSource,
      let twin = try? await ActorInstance(randomSource, shared, in: cluster, isReadable: false)
    else { return [] }
    let own = await actor.whenLocal { [shared] in shared.indexes.values(of: $0.state, $0.key) }!
    let other = await twin.actor.whenLocal { [shared] in shared.indexes.values(of: $0.state, $0.key)
    }!
    return own.differingIndexes(from: other)
  }

  // MARK: After a method

  /// What the commit of a method must store of the state, if anything.
  nonisolated(nonsending) func change(_ request: ChangeRequest) async throws(ActorError)
    -> StateChange?
  {
    do {
      // The getter of a computed state may check that it runs on its actor.
      let isAlone = isSolelyOwned(&actor)
      if memory != nil, isAlone { return try shared.change(actor, self, request) }
      return try await actor.whenLocal {
        let change = try self.change(of: $0, request)
        if !isAlone { self.expectStrayChanges(of: $0) }
        return change
      }!
    } catch StateTracker.Refusal.tooLarge(let reason) {
      throw ActorError(.tooLarge, actor.id, .notDone, reason)
    } catch is ForbiddenChange {
      throw ActorError(.misuse, actor.id, .notDone, CallResult.changeInWatch.reason)
    } catch StateTracker.Refusal.memoryLimit {
      throw actor.actorSystem.memoryError(of: actor.id)
    } catch StateTracker.Refusal.unreadable(let cause) {
      throw ActorError(.coding, actor.id, .notDone, "its state could not be read back: \(cause)")
    } catch {
      throw ActorError(.coding, actor.id, .notDone, "its state cannot be encoded: \(error)")
    }
  }

  private func change(
    of actor: isolated Actor, _ request: ChangeRequest
  ) throws -> StateChange? {
    let state = actor.state
    if request.indexed == .stored {
      indexValues = (
        IndexEntries(), isStored ? shared.indexes.values(of: state, actor.key) : IndexEntries()
      )
    }
    if request.storesNothing { return nil }
    if try request.deletedState?.equals(state, shared.codec) == true { return nil }
    let isUntouched = isUntouched(state, of: actor)
    if isUntouched, !tracker.storesUnchangedState(request) { return nil }
    let change: StateChange?
    if let earlier = shared.codec.earlier(atAppVersion: Int(request.appVersion)) {
      // The earlier type could not hold the random values of a migration.
      if isUntouched, isStored, !request.deletes { return nil }
      change = try tracker.advance(to: state, earlier, isUntouched: isUntouched, request)
    } else {
      change = try tracker.advance(to: state, shared.codec, isUntouched: isUntouched, request)
    }
    if change != nil {
      // An untouched state is stored only to fix its random values.
      if request.forbidsChanges, !isUntouched { throw ForbiddenChange() }
      if request.indexed == .new || request.indexed == .newAndOld {
        // Without a closure, which would check that it runs on the actor; see `withoutHop`.
        var old = IndexEntries()
        if request.indexed == .newAndOld, isStored {
          old = indexValues.new
          if let saved { old = shared.indexes.values(of: saved, actor.key) }
        }
        indexValues = (old, shared.indexes.values(of: state, actor.key))
      }
      isStored = true
      if !tracker.isRandom { randomSource = nil }
    }
    save(state, of: actor)
    return change
  }

  /// Returns to the state after the last `change` that did not throw, with the actor's other
  /// properties reset. False if the instance must be discarded instead.
  func rollBack(in cluster: ActorCluster) async -> Bool {
    guard shared.isValue else { return false }
    if planted("throwKeepsEntries"), !tracker.committed.collections.isEmpty {
      return true
    }
    stateAfterMethod = nil
    await replaceActor(with: saved!, in: cluster)
    return true
  }
}

private struct ForbiddenChange: Error {}

/// An assignment to `state` changes it, so each activation would.
struct ChangingObserver: Error {}

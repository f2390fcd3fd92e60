import CycladesState
import Distributed
import FoundationEssentials
import Synchronization

/// A registered type of actor, and how to run its methods.
final class ActorType: Sendable {
  let name: String
  /// By the compiler's symbol, the name of a method.
  let methodNames: [String: String]
  /// For renamed methods, by the current name, the earlier ones in ascending order. Idempotency keys go
  /// on using the first.
  let earlierNames: [String: [String]]
  /// The qualified name of the Swift type.
  let owner: String
  /// By current or earlier name.
  private let methods: [String: Method]
  /// The same, for a search by bytes.
  private let encodedMethods: [(name: SmallBytes, method: Method)]
  let pipelinesCalls: Bool
  let concurrencyMax: Int?
  let retryPolicy: ActorRetryPolicy
  /// Its `ActorInstance.Shared`.
  let states: any StoredForm
  /// Sorted by ID.
  let indexes: [IndexCatalog.Index]
  /// The methods that look like reads, if the type does not list any.
  let unlistedReads: [String]

  /// The indexes in which a stored state has another value at each activation.
  let randomIndexes:
    nonisolated(nonsending) @Sendable (StoredState, ActorAddress, ActorCluster) async -> [IndexID]
  /// The entries that cannot be indexed.
  let indexFailures: @Sendable (IndexEntries) -> [IndexFailure]
  /// Whether that has found large actors whose migration is under way.
  let isMigrating: @Sendable () -> Bool
  /// Without a method, it only works out the actor's index entries, or migrates its state.
  let perform: nonisolated(nonsending) @Sendable (MethodRun, Method?, ActorCluster) async -> Void
  private let dryRun: @Sendable (Method, Arguments, ActorCluster) async throws -> CallResult

  final class Method: Sendable {
    let name: String
    fileprivate let symbol: String
    fileprivate let arity: Int
    fileprivate let isGeneric: Bool
    fileprivate let isReadOnly: Bool

    fileprivate init(_ linked: LinkedMethod, isReadOnly: Bool) {
      name = linked.name
      symbol = linked.symbol
      arity = linked.name.utf8.count { $0 == UInt8(ascii: ":") }
      isGeneric = linked.isGeneric
      self.isReadOnly = isReadOnly
    }
  }

  init<Actor: DurableActor>(_: Actor.Type) throws(ReplicationError) {
    func refusal(_ reason: String) -> ReplicationError {
      ReplicationError(.badConfiguration, "the actor type \(Actor.self) \(reason) (not done)")
    }
    name = Actor.typeName
    pipelinesCalls = Actor.pipelinesCalls
    let settings = DeclaredSettings(Actor.self)
    concurrencyMax = settings.concurrentMethodsMax == .max ? nil : settings.concurrentMethodsMax
    earlierNames = Dictionary(grouping: Actor.renamedMethods, by: \.value).mapValues {
      $0.map(\.key).sorted()
    }
    let owner = LinkedMethod.plain(String(reflecting: Actor.self))
    let shared = ActorInstance<Actor>.Shared()
    states = shared
    retryPolicy = Actor.retryPolicy
    let linked = LinkedMethod.all.filter { $0.owner == owner }
    unlistedReads =
      settings.readOnlyMethods == nil
      ? linked.filter { $0.hasResult && $0.name.hasSuffix("()") }.map(\.name).sorted() : []
    self.owner = owner
    dryRun = { try await ActorType.dryRun($0, $1, on: Actor.self, $2) }
    perform = { await ActorType.perform($0, $1, on: Actor.self, shared, $2) }
    isMigrating = { shared.migrating.withLock { !$0.isEmpty } }

    randomIndexes = { stored, actor, cluster in
      await Turn.withOwn(of: actor) {
        let instance = try? await ActorInstance(stored, shared, in: cluster, isReadable: false)
        return await instance?.randomIndexes(in: cluster) ?? []
      }
    }
    indexFailures = { shared.indexes.failures(in: $0) }
    indexes = shared.indexes.indexes
    if let problem = settings.problem ?? shared.indexes.problem ?? retryPolicy.problem {
      throw refusal(problem)
    }
    guard (1...255).contains(name.utf8.count), !name.utf8.contains(UInt8(ascii: "/")) else {
      throw refusal("needs a `typeName` of 1 to 255 bytes without a slash")
    }
    var (methodNames, methods) = ([String: String](), [String: Method]())
    for method in linked {
      let entry = Method(
        method, isReadOnly: settings.readOnlyMethods?.contains(method.name) == true)
      guard methods.updateValue(entry, forKey: method.name) == nil else {
        throw refusal("has two distributed methods named \(method.name): rename one")
      }
      methodNames[method.symbol] = method.name
    }
    if methods.isEmpty {
      throw refusal(
        "has no distributed method in this binary. It must not be generic, local to a function, or "
          + "in another dynamic library than CycladesActors")
    }
    if let unknown = settings.readOnlyMethods?.subtracting(methods.keys).min() {
      throw refusal(
        "lists \(unknown) in `readOnlyMethods`, but its methods are \(methods.keys.sorted())")
    }
    for (old, new) in Actor.renamedMethods {
      guard let method = methods[new], methodNames[method.symbol] == new,
        methods.updateValue(method, forKey: old) == nil
      else {
        throw refusal(
          "renames \(old) to \(new), but its methods are \(methodNames.values.sorted())")
      }
    }
    (self.methodNames, self.methods) = (methodNames, methods)
    encodedMethods = methods.map { (SmallBytes(Array($0.utf8)), $1) }
  }

  func method(for work: Work) -> Method? {
    let name = work.methodName
    guard let method = encodedMethods.first(where: { $0.name.elementsEqual(name) })?.method else {
      return nil
    }
    return work.argumentCount <= method.arity ? method : nil
  }

  func method(named name: String, argumentCount: Int) -> Method? {
    methods[name].flatMap { argumentCount <= $0.arity ? $0 : nil }
  }

  private nonisolated(nonsending) static func perform<Actor: DurableActor>(
    _ run: MethodRun, _ method: Method?, on _: Actor.Type, _ shared: ActorInstance<Actor>.Shared,
    _ cluster: ActorCluster
  ) async {
    let instance: ActorInstance<Actor>
    do {
      if let active = run.instance {
        instance = active as! ActorInstance<Actor>
        if instance.mayHaveTasks, await instance.hasStrayChange(in: cluster) {
          return refuseStrayChange(run)
        }
      } else {
        let hasCollections = run.storedState?.collections.isEmpty == false
        run.isLoading.store(hasCollections, ordering: .relaxed)
        defer { run.isLoading.store(false, ordering: .relaxed) }
        instance = try await ActorInstance(
          run.storedState, shared, in: cluster,
          isReadable: hasCollections && !run.migrates
            && cluster.releaseCheck?.reads(shardOf: run.turn.actor) != false
            && !shared.migrating.withLock { $0.contains(.init(run.turn.actor.key)) })
        run.instance = instance
      }
    } catch is ChangingObserver {
      run.handler.isExcused = true
      return run.result = .failure(
        .misuse,
        "the observer of its `state` changes that, also at each activation; observe a field instead"
      )
    } catch {
      cluster.releaseCheck?.recheck(shardOf: run.turn.actor)
      run.handler.isExcused = true
      run.result = .failure(
        .coding,
        "its stored state does not decode as \(Actor.State.self): \(error). It is intact; make the "
          + "type or its `stateCodec` read it")
      return
    }
    if let method {
      var decoder = ActorInvocationDecoder(run.work.arguments)
      do {
        try await cluster.executeDistributedTarget(
          on: instance.actor, target: RemoteCallTarget(method.symbol), invocationDecoder: &decoder,
          handler: run.handler)
      } catch {
        run.result = .failure(.unknownMethod, "\(method.name) cannot be called: \(error)")
      }
    }
    defer { discard(run, ifFailedBy: instance.lazyFailure, cluster) }
    if var request = changeRequest(
      after: run, method, cluster.options, now: cluster.now.timeIntervalSince1970)
    {
      let isVisit = method == nil && !run.migrates
      request.migrates = run.migrates
      if !shared.indexes.isEmpty { request.indexed = isVisit ? .stored : run.rules.indexed }
      if isVisit {
        request.storesNothing = await !fixesRandomValues(of: instance, run, shared, cluster)
      }
      do throws(ActorError) {
        run.state = try await instance.change(request)
        if request.growthMax < 0, run.state == nil, !request.deletes {
          throw cluster.memoryError(of: run.turn.actor)
        }
        if request.deletedState != nil { run.instance = nil }
        if request.indexed == .stored || request.indexed != .none && run.state != nil {
          setIndexEntries(of: run, instance.indexValues, shared, isVisit: isVisit)
        }
        return
      } catch {
        run.result = .failure(error.code, error.message)
        // The instance has counted the change as committed.
        if error.code == .misuse { return run.instance = nil }
      }
    } else if run.room < 0, run.result.isFromMethod {
      run.result = .failure(.memoryLimit, cluster.memoryError(of: run.turn.actor).message)
    }
    if await !instance.rollBack(in: cluster) { run.instance = nil }
  }

  private static func refuseStrayChange(_ run: MethodRun) {
    run.instance = nil
    run.handler.isExcused = true
    run.result = .failure(
      .misuse,
      "a task has changed `state` after its method returned. That is undone; let the task call a "
        + "distributed method of `actorSystem.actor(_:_:)`")
  }

  /// Whether a visit stores the state, because an index reads a default that differs each time. The
  /// previous release could not read that state, so the index waits for the app version.
  private nonisolated(nonsending) static func fixesRandomValues<Actor>(
    of instance: ActorInstance<Actor>, _ run: MethodRun, _ shared: ActorInstance<Actor>.Shared,
    _ cluster: ActorCluster
  ) async -> Bool {
    let random = await instance.randomIndexes(in: cluster)
    let hasRisen =
      cluster.options.appVersion > 1 && run.rules.appVersion >= cluster.options.appVersion
    if hasRisen { return !random.isEmpty }
    run.indexFailures += random.map {
      IndexFailure(
        index: $0, code: .coding,
        reason: "\(shared.indexes.subject($0)) comes from a default that differs each time. Raise "
          + "`appVersion`, so that it may be stored")
    }
    return false
  }

  /// An old value that the indexes lack is left to their fill, so that an old duplicate does not make its
  /// actor's calls fail.
  static func setIndexEntries<Actor>(
    of run: MethodRun, _ values: (old: IndexEntries, new: IndexEntries),
    _ shared: ActorInstance<Actor>.Shared, isVisit: Bool
  ) {
    var entries = values.new
    if !values.old.isEmpty {
      entries = entries.filter { !values.old.contains($0) || run.indexEntries.contains($0) }
    }
    let failures = shared.indexes.failures(in: entries)
    if isVisit {
      run.indexFailures += failures
      run.newIndexEntries = entries.without(run.indexFailures)
    } else if let first = failures.first {
      run.result = .failure(first.code, first.reason)
      run.instance = nil
    } else {
      run.newIndexEntries = entries
    }
  }

  private static func discard(
    _ run: MethodRun, ifFailedBy failure: LazyFailure?, _ cluster: ActorCluster
  ) {
    guard let failureReason = run.turn.failureReason ?? failure?.reason else { return }
    cluster.releaseCheck?.recheck(shardOf: run.turn.actor)
    run.result = .failure(.coding, failureReason)
    run.instance = nil
  }

  /// Ends the turn; `nil` if the run has failed, or fails now.
  private static func changeRequest(
    after run: MethodRun, _ method: Method?, _ options: ActorOptions, now: @autoclosure () -> Double
  ) -> ChangeRequest? {
    let (effects, deletedState) = run.turn.end()
    guard case .value(let value) = run.result else { return nil }
    if effects != nil, run.turn.isReadOnly {
      run.result = .changeInWatch
      return nil
    }
    if value.count > options.messageBytesMax {
      run.result = .failure(
        .tooLarge, "its result has \(value.count) bytes, above `messageBytesMax`")
      return nil
    }
    let resultByteCount = run.rules.runsCalls ? value.count + (run.work.key?.byteCount ?? 0) : 0
    let byteCount = resultByteCount + (effects?.byteCount ?? 0)
    if effects != nil, byteCount > run.rules.commitBytesMax {
      run.result = .failure(
        .tooLarge, "its changes have \(byteCount) bytes, more than `commandBytesMax`")
      return nil
    }
    if let effects,
      let reason = run.rules.refusals?.reason(
        for: effects.messages, isOutsideCall: run.rules.runsCalls && run.turn.callers.isEmpty)
    {
      run.result = .failure(.overloaded, reason)
      return nil
    }
    run.effects = effects
    run.effects?.resolveDates(now: now())
    var growthMax = run.rules.room
    if growthMax != .max, run.rules.runsCalls {
      // What a message sends or schedules takes its own place.
      growthMax = run.room - (effects?.addsWork == true ? effects!.byteCount : 0)
    }
    return ChangeRequest(
      isReadOnly: run.turn.isReadOnly || method?.isReadOnly ?? true,
      forbidsChanges: run.turn.isReadOnly,
      hasEffects: effects != nil, deletes: effects?.deletes == true, deletedState: deletedState,
      changeBytesMax: run.rules.commitBytesMax - byteCount,
      stateBytesMax: options.stateBytesMax, collectionBytesMax: options.collectionBytesMax,
      growthMax: growthMax, mustFreeSpace: run.rules.mustFreeSpace, appVersion: run.rules.appVersion
    )
  }

  // MARK: Dry runs

  /// Throws for a method that the Swift runtime cannot call. A generic one is refused at its call.
  func checkMethods(in cluster: ActorCluster) async throws(ReplicationError) {
    for name in methodNames.values.sorted() {
      guard let method = methods[name], !method.isGeneric else { continue }
      do { _ = try await dryRun(method, Arguments(), cluster) } catch {
        throw ReplicationError(
          .badConfiguration,
          "the Swift runtime cannot call \(name) of the actor type \(self.name). The types of its "
            + "parameters and its result must not be private, fileprivate or local (not done)")
      }
    }
  }

  /// Why a stored invocation could not run, if so.
  func problem(with invocation: Invocation, in cluster: ActorCluster) async -> String? {
    guard let method = methods[invocation.method], invocation.arguments.count <= method.arity,
      !method.isGeneric
    else { return "there is no such method, and it is not in `renamedMethods`" }
    if method.arity == 0 { return nil }
    let result = try? await dryRun(method, invocation.arguments, cluster)
    guard case .failure(.coding, _, let message) = result else { return nil }
    return message
  }

  /// Has the runtime resolve a method's types and decode its arguments. The target is a proxy of a
  /// cluster without shards, so the method does not run.
  private static func dryRun<Actor: DurableActor>(
    _ method: Method, _ arguments: Arguments, on _: Actor.Type, _ cluster: ActorCluster
  ) async throws -> CallResult {
    let handler = ActorResultHandler()
    var decoder = ActorInvocationDecoder(arguments)
    try await cluster.executeDistributedTarget(
      on: cluster.actor(Actor.self, ""), target: RemoteCallTarget(method.symbol),
      invocationDecoder: &decoder, handler: handler)
    return handler.result
  }
}

extension Activation.Rules {
  var indexed: ChangeRequest.Indexed {
    guard maintainsIndexes else { return .none }
    return isFillingIndexes && !hasTrappedIndex ? .newAndOld : .new
  }
}

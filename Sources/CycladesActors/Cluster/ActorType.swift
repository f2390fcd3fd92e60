import CycladesState
import Distributed
import Synchronization

/// A registered type of actor, and how to run its methods.
final class ActorType: Sendable {
  let name: String
  /// By the compiler's symbol, the name of a method.
  let methodNames: [String: String]
  /// By current or earlier name.
  private let methods: [String: Method]
  private let perform: @Sendable (MethodRun, Method, ActorCluster) async -> MethodRun.Outcome
  private let dryRun: @Sendable (Method, [SmallBytes], ActorCluster) async throws -> CallResult

  private struct Method {
    let symbol: String
    let arity: Int
    let isGeneric: Bool
    /// `nil` if the type does not say.
    let isReadOnly: Bool?
  }

  init<Actor: DurableActor>(_: Actor.Type) throws(ReplicationError) {
    func refusal(_ reason: String) -> ReplicationError {
      ReplicationError(.badConfiguration, "the actor type \(Actor.self) \(reason) (not done)")
    }
    name = Actor.typeName
    dryRun = { try await ActorType.dryRun($0, $1, on: Actor.self, $2) }
    perform = { [shared = ActorInstance<Actor>.Shared()] in
      await ActorType.perform($0, $1, on: Actor.self, shared, $2)
    }
    guard (1...255).contains(name.utf8.count), !name.utf8.contains(UInt8(ascii: "/")) else {
      throw refusal("needs a `typeName` of 1 to 255 bytes without a slash")
    }
    var (methodNames, methods) = ([String: String](), [String: Method]())
    let owner = LinkedMethod.plain(String(reflecting: Actor.self))
    for method in LinkedMethod.all where method.owner == owner {
      let entry = Method(
        symbol: method.symbol, arity: method.name.utf8.count { $0 == UInt8(ascii: ":") },
        isGeneric: method.isGeneric, isReadOnly: Actor.readOnlyMethods?.contains(method.name))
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
    if let unknown = Actor.readOnlyMethods?.subtracting(methods.keys).min() {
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
  }

  func run(_ run: MethodRun, in cluster: ActorCluster) async -> MethodRun.Outcome {
    let invocation = run.invocation
    guard let method = methods[invocation.method], invocation.arguments.count <= method.arity else {
      let reason =
        "node \(cluster.node) has no method \(invocation.method); deploy it everywhere before "
        + "calling it, or list it in `renamedMethods`"
      return .init(result: .failure(.unknownMethod, reason))
    }
    return await perform(run, method, cluster)
  }

  private static func perform<Actor: DurableActor>(
    _ run: MethodRun, _ method: Method, on _: Actor.Type, _ shared: ActorInstance<Actor>.Shared,
    _ cluster: ActorCluster
  ) async -> MethodRun.Outcome {
    func failure(_ code: ActorError.Code, _ reason: String) -> MethodRun.Outcome {
      .init(result: .failure(code, reason))
    }
    let instance: ActorInstance<Actor>
    do {
      if let active = run.instance {
        instance = active as! ActorInstance<Actor>
      } else {
        instance = try await ActorInstance(run.storedState, shared, in: cluster)
      }
    } catch {
      return failure(
        .coding,
        "its stored state does not decode as \(Actor.State.self): \(error). It is intact; make the "
          + "type or its `stateCodec` read it")
    }
    let handler = ActorResultHandler()
    var decoder = ActorInvocationDecoder(arguments: run.invocation.arguments)
    do {
      try await cluster.executeDistributedTarget(
        on: instance.actor, target: RemoteCallTarget(method.symbol), invocationDecoder: &decoder,
        handler: handler)
    } catch {
      return failure(.unknownMethod, "\(run.invocation.method) cannot be called: \(error)")
    }
    let result = handler.result.withLock { $0 }
    guard case .value(let value) = result else {
      return .init(result: result, instance: await instance.rollBack(in: cluster) ? instance : nil)
    }
    if value.count > cluster.options.messageBytesMax {
      return failure(.tooLarge, "its result has \(value.count) bytes, above `messageBytesMax`")
    }
    do {
      let effects = run.turn.effects
      let request = ChangeRequest(
        isReadOnly: method.isReadOnly ?? (method.arity == 0 && value.count > 0),
        hasEffects: !effects.isEmpty, deletes: effects.deletes, deletedState: effects.deletedState,
        allowsDeltas: run.allowsDeltas)
      let state = try await instance.change(request, in: cluster)
      return .init(result: result, instance: instance, state: state)
    } catch {
      return failure(error.code, error.message)
    }
  }

  // MARK: Dry runs

  /// Throws for a method that the Swift runtime cannot call. A generic one is refused at its call.
  func checkMethods(in cluster: ActorCluster) async throws(ReplicationError) {
    for name in methodNames.values.sorted() {
      guard let method = methods[name], !method.isGeneric else { continue }
      do { _ = try await dryRun(method, [], cluster) } catch {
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
    _ method: Method, _ arguments: [SmallBytes], on _: Actor.Type, _ cluster: ActorCluster
  ) async throws -> CallResult {
    let handler = ActorResultHandler()
    var decoder = ActorInvocationDecoder(arguments: arguments)
    try await cluster.executeDistributedTarget(
      on: cluster.actor(Actor.self, ""), target: RemoteCallTarget(method.symbol),
      invocationDecoder: &decoder, handler: handler)
    return handler.result.withLock { $0 }
  }
}

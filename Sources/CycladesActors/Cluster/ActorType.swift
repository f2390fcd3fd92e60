import CycladesState
import Distributed
import Synchronization

/// A registered type of actor, and how to run its methods.
final class ActorType: Sendable {
  let name: String
  /// By the compiler's symbol, the name of a method.
  let methodNames: [String: String]
  /// By current or earlier name, the symbol of a method and the number of its parameters.
  private let methods: [String: (symbol: String, arity: Int)]
  private let perform:
    @Sendable (MethodRun, _ symbol: String, ActorCluster) async -> MethodRun.Outcome

  /// An actor, and its encoded state as of its last commit. Unchecked: one run at a time owns it.
  private final class Instance<Actor: DurableActor>: @unchecked Sendable {
    let actor: Actor
    var state: SmallBytes

    init(actor: Actor, state: SmallBytes) { (self.actor, self.state) = (actor, state) }
  }

  init<Actor: DurableActor>(_: Actor.Type) throws(ReplicationError) {
    func refusal(_ reason: String) -> ReplicationError {
      ReplicationError(.badConfiguration, "the actor type \(Actor.self) \(reason) (not done)")
    }
    name = Actor.typeName
    perform = { [codec = Actor.stateCodec] in
      await ActorType.perform($0, $1, on: Actor.self, codec, $2)
    }
    guard (1...255).contains(name.utf8.count), !name.utf8.contains(UInt8(ascii: "/")) else {
      throw refusal("needs a `typeName` of 1 to 255 bytes without a slash")
    }
    var (methodNames, methods) = ([String: String](), [String: (symbol: String, arity: Int)]())
    let owner = LinkedMethod.plain(String(reflecting: Actor.self))
    for method in LinkedMethod.all where method.owner == owner {
      let entry = (method.symbol, method.name.utf8.count { $0 == UInt8(ascii: ":") })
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
    return await perform(run, method.symbol, cluster)
  }

  private static func perform<Actor: DurableActor>(
    _ run: MethodRun, _ symbol: String, on _: Actor.Type, _ codec: StateCodec<Actor.State>,
    _ cluster: ActorCluster
  ) async -> MethodRun.Outcome {
    func failure(_ code: ActorError.Code, _ reason: String) -> MethodRun.Outcome {
      .init(result: .failure(code, reason))
    }
    let instance: Instance<Actor>
    do { instance = try await activate(run, codec, cluster) } catch {
      return failure(
        .coding,
        "its stored state does not decode as \(Actor.State.self): \(error). It is intact; make the "
          + "type or its `stateCodec` read it")
    }
    let handler = ActorResultHandler()
    var decoder = ActorInvocationDecoder(arguments: run.invocation.arguments)
    do {
      try await cluster.executeDistributedTarget(
        on: instance.actor, target: RemoteCallTarget(symbol), invocationDecoder: &decoder,
        handler: handler)
    } catch {
      return failure(.unknownMethod, "\(run.invocation.method) cannot be called: \(error)")
    }
    let result = handler.result.withLock { $0 }
    guard case .value(let value) = result else { return .init(result: result) }
    let state: SmallBytes
    do { state = try await instance.actor.whenLocal { try codec.bytes(of: $0.state) }! } catch {
      return failure(.coding, "its state cannot be encoded: \(error)")
    }
    let hasChanged = !state.elementsEqual(instance.state)
    // A state above a lowered limit may still shrink.
    if state.count > max(cluster.options.stateBytesMax, instance.state.count) {
      return failure(.tooLarge, "its state would have \(state.count) bytes, above `stateBytesMax`")
    }
    if value.count > cluster.options.messageBytesMax {
      return failure(.tooLarge, "its result has \(value.count) bytes, above `messageBytesMax`")
    }
    instance.state = state
    return .init(result: result, instance: instance, state: hasChanged ? state : nil)
  }

  private static func activate<Actor: DurableActor>(
    _ run: MethodRun, _ codec: StateCodec<Actor.State>, _ cluster: ActorCluster
  ) async throws -> Instance<Actor> {
    if let active = run.instance { return active as! Instance<Actor> }
    let actor = Actor(actorSystem: cluster)
    // Encoded again, so that a state of an earlier release does not count as changed.
    let state = try await actor.whenLocal { actor in
      if let stored = run.storedState {
        actor.state = try stored.withBytes { try codec.decode($0) }
      }
      return try codec.bytes(of: actor.state)
    }
    return Instance(actor: actor, state: state!)
  }
}

/// The types that a node was started with.
package struct ActorTypes: Sendable {
  private var byName: [String: ActorType] = [:]
  private var byIdentity: [ObjectIdentifier: ActorType] = [:]

  package init(_ types: [any DurableActor.Type]) throws(ReplicationError) {
    for type in types where byIdentity[ObjectIdentifier(type)] == nil {
      let entry = try ActorType(type)
      guard byName.updateValue(entry, forKey: entry.name) == nil else {
        throw ReplicationError(
          .badConfiguration, "two actor types have the `typeName` \"\(entry.name)\" (not done)")
      }
      byIdentity[ObjectIdentifier(type)] = entry
    }
  }

  subscript(name: String) -> ActorType? { byName[name] }
  subscript(type: Any.Type) -> ActorType? { byIdentity[ObjectIdentifier(type)] }
}

import CycladesReplicated
import CycladesState
public import Distributed

// The requirements of an actor system, which only the compiler's code calls. The class itself
// declares the conformance: on an extension, that fails an assertion in Swift 6.2.

extension ActorCluster {
  /// Actors are identified by type and key.
  public typealias ActorID = ActorAddress
  /// Encodes arguments.
  public typealias InvocationEncoder = ActorInvocationEncoder
  /// Decodes arguments.
  public typealias InvocationDecoder = ActorInvocationDecoder
  /// Encodes results.
  public typealias ResultHandler = ActorResultHandler
  /// Arguments and results are `Codable`.
  public typealias SerializationRequirement = Codable & Sendable

  /// Every reference is a proxy, so that every call takes its turn and commits.
  public func resolve<Actor: DistributedActor>(id: ActorAddress, as type: Actor.Type) -> Actor?
  where Actor.ID == ActorAddress { nil }

  /// The address of the actor that is being activated.
  public func assignID<Actor: DistributedActor>(_ type: Actor.Type) -> ActorAddress
  where Actor.ID == ActorAddress {
    guard let turn = Turn.current, types[type]?.name == turn.actor.type else {
      preconditionFailure(
        "an instance of \(type) would not be durable: use ActorCluster.actor(_:_:)")
    }
    return turn.actor
  }

  /// Does nothing.
  public func actorReady<Actor: DistributedActor>(_ actor: Actor) where Actor.ID == ActorAddress {}

  /// Does nothing.
  public func resignID(_ id: ActorAddress) {}

  /// Makes an encoder for one call.
  public func makeInvocationEncoder() -> ActorInvocationEncoder { ActorInvocationEncoder() }

  /// Calls a method with a result.
  public func remoteCall<Actor: DistributedActor, Failure: Error, Result: Codable & Sendable>(
    on actor: Actor, target: RemoteCallTarget, invocation: inout ActorInvocationEncoder,
    throwing: Failure.Type, returning: Result.Type
  ) async throws -> Result where Actor.ID == ActorAddress {
    let recorder = invocation.recorder
    let result = try await call(
      actor.id, self.invocation(of: target, on: actor, invocation), recorder)
    if let recorder { return try recorder.result() }
    do { return try result.decoded(droppingUnknownFields: true) } catch {
      throw ActorError(
        .coding, actor.id, .done, "the result does not decode as \(Result.self): \(error)")
    }
  }

  /// Calls a method without a result.
  public func remoteCallVoid<Actor: DistributedActor, Failure: Error>(
    on actor: Actor, target: RemoteCallTarget, invocation: inout ActorInvocationEncoder,
    throwing: Failure.Type
  ) async throws where Actor.ID == ActorAddress {
    _ = try await call(
      actor.id, self.invocation(of: target, on: actor, invocation), invocation.recorder)
  }

  private func invocation<Actor: DistributedActor>(
    of target: RemoteCallTarget, on actor: Actor, _ encoder: ActorInvocationEncoder
  ) throws(ActorError) -> Invocation where Actor.ID == ActorAddress {
    if runtimes.isEmpty, client == nil {
      throw ActorError(.interrupted, actor.id, .notDone, "it is a dry run")
    }
    guard let type = types[Actor.self] else {
      throw ActorError(.unknownActor, actor.id, .notDone, "list its type in `actors` on all nodes")
    }
    if let (code, message) = encoder.failure { throw ActorError(code, actor.id, .notDone, message) }
    guard let method = type.methodNames[target.identifier] else {
      throw ActorError(.unknownMethod, actor.id, .notDone, "\(target) is not declared by its type")
    }
    return Invocation(method: method, arguments: encoder.arguments)
  }

  @inline(__always) func checkSizes(_ actor: ActorAddress, _ invocation: Invocation) throws {
    guard actor.key.utf8.count <= ActorOptions.keyBytesMax else {
      throw ActorError(.tooLarge, actor, .notDone, "a key may have at most 1,024 bytes")
    }
    guard invocation.byteCount <= options.messageBytesMax || invocation.method == Repair.method
    else {
      let reason = "the arguments have \(invocation.byteCount) bytes, above `messageBytesMax`"
      throw ActorError(.tooLarge, actor, .notDone, reason)
    }
  }

  /// Returns the encoded result.
  nonisolated(nonsending) func call(
    _ actor: ActorAddress, _ invocation: Invocation, _ recorder: CallRecorder?,
    takesKey: Bool = true
  ) async throws
    -> SmallBytes
  {
    try checkSizes(actor, invocation)
    if let recorder {
      try recorder.add(invocation, to: actor)
      return .empty
    }
    var request = Request(actor: actor, invocation: invocation)
    let current = Turn.current
    if let failureReason = current?.failureReason {
      throw ActorError(.coding, actor, .notDone, failureReason)
    }
    let turn = current.flatMap { client == nil && $0.beginAwaiting(actor) ? $0 : nil }
    defer { turn?.endAwaiting(actor) }
    if let turn { request.callers = turn.callers + [turn.actor] }
    if let first = request.callers.firstIndex(of: actor) {
      return try CallResult.cycle(request.callers[first...] + [actor]).get(actor)
    }
    let shard = actor.key.shard(among: options.shards)
    let isReadOnly = turn?.isReadOnly == true || WatchScope.isCurrent
    let key =
      isReadOnly || !takesKey || IdempotencyScope.current == nil ? nil : nextKey(for: request)
    return try await ActorTracing.call(request) { request in
      do {
        if isReadOnly { return try await submit(request.readOnly, to: shard) }
        if key == nil { return try await submit(request, to: shard) }
        return try await submit(request, key: key, to: shard)
      } catch let error as ActorError where error.isOfMissingMethod {
        return try await submitUnderEarlierNames(
          request, key: key, isReadOnly: isReadOnly, to: shard, after: error)
      }
    }
  }

  /// For a leader of an earlier release. Calls begin with the current name, so that the next release may
  /// drop the earlier ones.
  private nonisolated(nonsending) func submitUnderEarlierNames(
    _ request: Request, key: CallKey?, isReadOnly: Bool, to shard: Int, after refusal: ActorError
  ) async throws -> SmallBytes {
    for name in types[request.actor.type]?.earlierNames[request.invocation.method] ?? [] {
      guard let invocation = request.invocation.renamed(to: name) else { continue }
      var earlier = request
      earlier.invocation = invocation
      if isReadOnly { earlier = earlier.readOnly }
      do { return try await submit(earlier, key: key, to: shard) } catch let error as ActorError
        where error.isOfMissingMethod
      {}
    }
    throw refusal
  }

  nonisolated(nonsending) func submit(_ request: Request, to shard: Int) async throws -> SmallBytes
  {
    if let client { return try await client.call(request, key: nil, to: shard) }
    let result = try await result(of: request, at: shard)
    if let blame = result.blame { Turn.current?.blame = blame }
    return try result.get(request.actor)
  }

  @inline(__always) nonisolated(nonsending) func result(of request: Request, at shard: Int)
    async throws -> CallResult
  {
    let reply: SmallBytes
    do throws(ReplicationError) {
      reply = try await ReplicaCaller.wait { caller in
        runtime(of: shard).submit(request, to: UInt32(shard), caller)
      }
    } catch {
      let outcome: ActorError.Outcome = error.code == .notDone ? .notDone : .unknown
      throw ActorError(.interrupted, request.actor, outcome, "the task was cancelled")
    }
    return CallResult(decoding: reply)
  }
}

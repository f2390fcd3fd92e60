import Distributed

distributed actor LoopbackCounter {
  typealias ActorSystem = LoopbackSystem
  private var value = 0

  distributed func add(_ amount: Int) -> Int { value.increase(by: amount) }
}

/// What Swift itself spends on a distributed call: a proxy and `executeDistributedTarget`, in one
/// process. It supports only methods from `Int` to `Int`.
final class LoopbackSystem: DistributedActorSystem {
  typealias ActorID = Int
  typealias SerializationRequirement = Codable
  typealias InvocationEncoder = Invocation
  typealias InvocationDecoder = Invocation

  struct Invocation: DistributedTargetInvocationEncoder, DistributedTargetInvocationDecoder {
    typealias SerializationRequirement = Codable
    private var amount = 0

    mutating func recordArgument<Value: Codable>(_ argument: RemoteCallArgument<Value>) throws {
      amount = argument.value as! Int
    }
    mutating func recordReturnType<Value: Codable>(_: Value.Type) throws {}
    func recordErrorType<Thrown: Error>(_: Thrown.Type) {}
    func recordGenericSubstitution<Value>(_: Value.Type) {}
    func doneRecording() {}

    mutating func decodeNextArgument<Value: Codable>() throws -> Value { amount as! Value }
    func decodeReturnType() -> (any Any.Type)? { nil }
    func decodeErrorType() -> (any Any.Type)? { nil }
    func decodeGenericSubstitutions() -> [any Any.Type] { [] }
  }

  final class ResultHandler: DistributedTargetInvocationResultHandler {
    typealias SerializationRequirement = Codable
    private(set) var result = 0

    func onReturn<Value: Codable>(value: Value) async throws { result = value as! Int }
    func onReturnVoid() {}
    func onThrow<Thrown: Error>(error: Thrown) throws { throw error }
  }

  /// The actors behind this system's proxies, by ID.
  private let recipients: [LoopbackCounter]

  private init(recipients: [LoopbackCounter]) { self.recipients = recipients }

  static func load(keyCount: Int) -> CounterLoad {
    let server = LoopbackSystem(recipients: [])
    let counters = (0..<keyCount).map { _ in LoopbackCounter(actorSystem: server) }
    let client = LoopbackSystem(recipients: counters)
    return CounterLoad(
      increment: { try await LoopbackCounter.resolve(id: $0, using: client).add(1) },
      value: { try await counters[$0].add(0) })
  }

  func makeInvocationEncoder() -> Invocation { Invocation() }
  func assignID<Actor: DistributedActor>(_: Actor.Type) -> Int where Actor.ID == Int { -1 }
  func actorReady<Actor: DistributedActor>(_: Actor) where Actor.ID == Int {}
  func resignID(_: Int) {}
  func resolve<Actor: DistributedActor>(id: Int, as _: Actor.Type) -> Actor?
  where Actor.ID == Int { nil }

  func remoteCall<Actor: DistributedActor, Thrown: Error, Value: Codable>(
    on proxy: Actor, target: RemoteCallTarget, invocation: inout Invocation,
    throwing: Thrown.Type, returning: Value.Type
  ) async throws -> Value where Actor.ID == Int {
    let handler = ResultHandler()
    try await executeDistributedTarget(
      on: recipients[proxy.id], target: target, invocationDecoder: &invocation, handler: handler)
    return handler.result as! Value
  }

  func remoteCallVoid<Actor: DistributedActor, Thrown: Error>(
    on proxy: Actor, target: RemoteCallTarget, invocation: inout Invocation, throwing: Thrown.Type
  ) async throws where Actor.ID == Int {
    throw Failure("\(target) returns no Int")
  }
}

public import CycladesState
public import Distributed

/// A distributed actor whose `state` is replicated, and which is addressed by its type and a key.
///
/// ```swift
/// distributed actor Cart: DurableActor {
///   typealias ActorSystem = ActorCluster
///   var state: [String: Int] = [:]
///   distributed func add(_ item: String) { state[item, default: 0] += 1 }
/// }
/// ```
///
/// Calls run one at a time, also across `await`. When a method returns, its state, result, timers and
/// messages commit together; when it throws, they are discarded. Other properties are caches, which
/// may be reset between any two calls.
public protocol DurableActor: DistributedActor where ActorSystem == ActorCluster {
  /// What is stored.
  associatedtype State: Codable & Sendable

  /// The actor's durable state. Its initial value is that of an actor that has never been changed.
  var state: State { get set }

  /// The name under which actors of this type are stored; by default that of the type, without its
  /// module. Keep it when you rename the type.
  static var typeName: String { get }

  /// Maps earlier names of methods, as in `add(_:)`, to current ones. Stored messages and timers, and
  /// nodes of an earlier release, use the earlier names.
  static var renamedMethods: [String: String] { get }

  /// Encodes the state. Give your own to migrate it, or `.codable(dropping:)` after removing a field.
  static var stateCodec: StateCodec<State> { get }

  /// Makes an instance. The compiler provides it if all properties have initial values.
  init(actorSystem: ActorCluster)
}

extension DurableActor {
  /// The name of the type.
  public static var typeName: String { String(describing: Self.self) }
  /// None.
  public static var renamedMethods: [String: String] { [:] }
  /// The deterministic `Codable` encoding.
  public static var stateCodec: StateCodec<State> { .codable() }

  /// The key of this actor.
  public nonisolated var key: String { id.key }

  /// Sends a message that takes effect exactly once if the current method commits, and otherwise
  /// never. Messages from one actor to another run in the order of their sending.
  ///
  /// ```swift
  /// try await send(to: Account.self, payee) { try await $0.deposit(amount) }
  /// ```
  ///
  /// `call` must call one method, which is recorded and not run. If that method throws later, it is
  /// retried, and the messages after it wait.
  public func send<Recipient: DurableActor>(
    to type: Recipient.Type, _ key: String, _ call: (Recipient) async throws -> some Any
  ) async throws {
    let envelope = try await record(on: actorSystem.actor(type, key), call)
    try change { $0.messages.append(envelope) }
  }

  /// Sets a timer that sends this actor a message once, if the current method commits. It replaces
  /// the actor's timer of the same name.
  ///
  /// ```swift
  /// try await schedule("expiry", after: .seconds(900)) { try await $0.expire() }
  /// ```
  public func schedule(
    _ name: String, after delay: Duration, _ call: (Self) async throws -> some Any
  ) async throws {
    let invocation = try await record(on: actorSystem.actor(Self.self, key), call).invocation
    try setTimer(.init(name: name, setting: (delay.logMilliseconds, invocation)))
  }

  /// Removes a timer, also if it is due and its message has not run yet.
  public func cancelTimer(_ name: String) throws { try setTimer(.init(name: name)) }

  /// Deletes this actor's state and timers when the current method commits. A later call or a
  /// waiting message finds it as new.
  public func delete() throws { try change { ($0.deletes, $0.timers) = (true, []) } }

  private func setTimer(_ timer: Commit.Timer) throws {
    guard timer.name.utf8.count <= ActorOptions.keyBytesMax else {
      throw ActorError(.tooLarge, id, .notDone, "the name of a timer may have 1,024 bytes")
    }
    try change { $0.timers.append(timer) }
  }

  private func change(_ body: (inout Commit) -> Void) throws {
    guard let turn = Turn.current, turn.actor == id, turn.record(body) else {
      throw ActorError(
        .misuse, id, .notDone, "messages, timers and deletion need a running method of this actor")
    }
  }

  private func record<Recipient: DurableActor>(
    on recipient: Recipient, _ call: (Recipient) async throws -> some Any
  ) async throws -> Envelope {
    do {
      _ = try await RecordedCall.$isExpected.withValue(true) { _ = try await call(recipient) }
    } catch let recorded as RecordedCall where recorded.envelope.actor == recipient.id {
      return recorded.envelope
    } catch is RecordedCall {}
    throw ActorError(
      .misuse, recipient.id, .notDone,
      "the closure must call a distributed method of its argument, and pass on what that throws")
  }
}

/// Thrown in place of making a call, while `send` or `schedule` runs its closure.
struct RecordedCall: Error {
  @TaskLocal static var isExpected = false
  let envelope: Envelope
}

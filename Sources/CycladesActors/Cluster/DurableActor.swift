public import CycladesState
public import Distributed
public import FoundationEssentials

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
public protocol DurableActor: DistributedActor, ActorSettings where ActorSystem == ActorCluster {
  /// What is stored.
  associatedtype State: Codable & Sendable

  /// The actor's durable state. Its initial value is that of an actor that is not stored.
  var state: State { get set }

  /// The name under which actors of this type are stored; by default that of the type, without its
  /// module. Keep it when you rename the type.
  static var typeName: String { get }

  /// Maps earlier names of methods, as in `add(_:)`, to current ones. Stored messages and timers, and
  /// nodes of an earlier release, use the earlier names.
  static var renamedMethods: [String: String] { get }

  /// Whether a method may start before the changes of the one before it have committed. The calls
  /// of a busy actor then share commits.
  ///
  /// Replies, messages and timers still wait for the commits that they depend on. But a failover may
  /// undo what a method has seen, so it must not tell that to an outside service or an awaited actor.
  static var pipelinesCalls: Bool { get }

  /// How often and how soon the failed messages and timers of this type run again.
  static var retryPolicy: ActorRetryPolicy { get }

  /// Encodes the state. Use `.codable(dropping:)` after removing a field, and `migrating(from:_:)` after
  /// replacing the type.
  static var stateCodec: StateCodec<State> { get }

  /// Makes an instance. The compiler provides it if all properties have initial values.
  init(actorSystem: ActorCluster)
}

extension DurableActor {
  /// The name of the type.
  public static var typeName: String { String(describing: Self.self) }
  /// None.
  public static var renamedMethods: [String: String] { [:] }
  /// False, so a method sees only committed state.
  public static var pipelinesCalls: Bool { false }

  /// Delays that double from 100 ms to 30 seconds, and ``ActorOptions/messageAttemptsMax``.
  public static var retryPolicy: ActorRetryPolicy { ActorRetryPolicy() }

  /// The deterministic `Codable` encoding.
  public static var stateCodec: StateCodec<State> { .codable() }

  /// The key of this actor.
  public nonisolated var key: String { id.key }

  /// The app version that this actor's shard has reached. It rises to ``ActorOptions/appVersion`` once
  /// all nodes declare that, and earlier releases are refused from then on.
  ///
  /// It is constant during a method. A task that no method has started reads 1.
  public var appVersionInForce: Int { Int(Turn.current?.appVersion ?? 1) }

  /// Which attempt of its message or timer the current method is, from 1. A call reads 1.
  ///
  /// A run that a failover has cut short is not counted.
  public var attemptNumber: Int { Turn.current?.attemptNumber ?? 1 }

  /// Sends a message that takes effect exactly once if the current method commits, and otherwise
  /// never. Messages from one actor to another run in the order of their sending.
  ///
  /// ```swift
  /// try await send(to: Account.self, payee) { try await $0.deposit(amount) }
  /// ```
  ///
  /// Each call that `call` makes on its argument is recorded as a message, and not run. A method
  /// with a result must be the last, and returns a placeholder here. A message that throws later is
  /// retried, and the messages after it wait.
  public func send<Recipient: DurableActor>(
    to type: Recipient.Type, _ key: String, _ call: (Recipient) async throws -> some Any
  ) async throws {
    let recipient = actorSystem.actor(type, key)
    let invocations = try await CallRecorder.record(on: recipient.id) { try await call(recipient) }
    try change { effects in
      for invocation in invocations {
        effects.messages.append(Envelope(actor: recipient.id, invocation: invocation))
      }
    }
  }

  /// Sets a timer that sends this actor a message once, if the current method commits. It replaces
  /// the actor's timer of the same name. `call` must make one call.
  ///
  /// ```swift
  /// try await schedule("expiry", after: .seconds(900)) { try await $0.expire() }
  /// ```
  public func schedule(
    _ name: String, after delay: Duration, _ call: (Self) async throws -> some Any
  ) async throws {
    try setTimer(.init(name: name, setting: (delay.logMilliseconds, await timerCall(call))))
  }

  /// Like ``schedule(_:after:_:)``, but for a date. One that has passed is due at once.
  public func schedule(_ name: String, at date: Date, _ call: (Self) async throws -> some Any)
    async throws
  {
    guard date.timeIntervalSince1970.isFinite else {
      throw ActorError(.misuse, id, .notDone, "the date of a timer must be finite")
    }
    try setTimer(
      .init(name: name, setting: (0, await timerCall(call)), dueAt: date.timeIntervalSince1970))
  }

  private func timerCall(_ call: (Self) async throws -> some Any) async throws -> Invocation {
    let proxy = actorSystem.actor(Self.self, key)
    let invocations = try await CallRecorder.record(on: id) { try await call(proxy) }
    guard invocations.count == 1 else {
      throw ActorError(.misuse, id, .notDone, "a timer makes one call; set a timer for each")
    }
    return invocations[0]
  }

  /// Removes a timer, also if it is due and its message has not run yet.
  public func cancelTimer(_ name: String) throws { try setTimer(.init(name: name)) }

  /// Removes all timers that were set so far, and keeps the state.
  public func cancelAllTimers() throws { try removeStored(erases: false) }

  /// Gives `state` its initial value, and deletes this actor when the current method commits: its state,
  /// its timers, and the results of its idempotency keys. A later call or a waiting message finds it
  /// as new.
  ///
  /// If the method then changes `state`, that is stored.
  public func deleteAndReset() async throws {
    try removeStored(erases: true)
    state = await Self(actorSystem: actorSystem).whenLocal { $0.state }!
    Turn.current?.noteDeletion(of: try ComparableState(state, Self.stateCodec))
  }

  /// It left `state` as it was, so a later assignment of the same value was lost.
  @available(
    *, unavailable,
    message: "use `try await deleteAndReset()`, which resets `state`; read what you need first"
  )
  public func delete() throws {}

  /// Takes a value of a unique index for this actor now, so that the method can catch a refusal.
  ///
  /// ```swift
  /// do { try await claim(Self.email, email) } catch let error as ActorError
  ///   where error.code == .duplicateValue { return false }
  /// state.email = email
  /// ```
  ///
  /// The value is the actor's until the method ends, and afterwards if its committed state has it.
  public func claim<Value>(_ index: ActorIndex<Self, Value>, _ value: Value) async throws {
    try await actorSystem.claim(value, in: index, for: id)
  }

  /// The commit then stores the state anew, unless a deletion has noted it.
  private func removeStored(erases: Bool) throws {
    try change {
      $0.deletes = true
      $0.erases = $0.erases || erases
      $0.timers = []
    }
  }

  private func setTimer(_ timer: TurnEffects.Timer) throws {
    guard timer.name.utf8.count <= ActorOptions.keyBytesMax else {
      throw ActorError(.tooLarge, id, .notDone, "the name of a timer may have 1,024 bytes")
    }
    try change { $0.timers.append(timer) }
  }

  private func change(_ body: (inout TurnEffects) -> Void) throws {
    guard let turn = Turn.current, turn.actor == id, turn.record(body) else {
      throw ActorError(
        .misuse, id, .notDone, "messages, timers and deletion need a running method of this actor")
    }
  }
}

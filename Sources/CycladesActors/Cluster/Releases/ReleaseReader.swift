import CycladesOperations
import CycladesState

/// Something stored that a release cannot read.
enum ReleaseProblem: Sendable {
  case unknownType(String)
  case state(ActorAddress, reason: String)
  case timer(String, Envelope, reason: String)

  /// What is wrong, and the remedy.
  var message: String {
    switch self {
    case .unknownType(let name):
      "actors of the type \(name.debugDescription) are stored, but it is not in `actors`. List it, keep "
        + "the `typeName` of a renamed type, or add it to `retiredTypes`"
    case .state(let actor, let reason):
      "the state of \(actor) does not decode: \(reason). \(Self.remedy(for: reason))"
    case .timer(let name, let message, let reason):
      "the pending timer \(name.debugDescription) of \(message.actor) cannot call "
        + "\(message.invocation.method) in this release: \(reason). Keep the method until its timers have "
        + "fired, or set `checksTimers` to false"
    }
  }

  private static func remedy(for reason: String) -> String {
    if reason.contains("it is missing") {
      "Or conform its type to `HasDefaultValues`, or migrate the state in `stateCodec`"
    } else if reason.contains("would be lost") {
      "If it was renamed, keep its old name in `CodingKeys`. If a later release wrote it, deploy that again"
    } else {
      "Migrate it in `stateCodec`"
    }
  }
}

extension AppStatus.ReleaseCheck {
  mutating func add(_ problem: ReleaseProblem) {
    func add(_ actor: ActorAddress, _ reason: String) {
      unreadableCount += 1
      guard unreadable.count < AppStatus.Actors.rowsMax else { return }
      unreadable.append(
        .init(type: actor.type, key: actor.key, reason: String(reason.prefix(1024))))
    }
    switch problem {
    case .unknownType(let name): unknownTypes = Set(unknownTypes + [name]).sorted()
    case .state(let actor, let reason): add(actor, reason)
    case .timer(let name, let message, let reason):
      add(
        message.actor,
        "its timer \(name.debugDescription) cannot call \(message.invocation.method): \(reason)")
    }
  }
}

/// Tries whether a release reads stored types, states and timers. It runs no method.
struct ReleaseReader: Sendable {
  let types: ActorTypes
  let options: ActorOptions
  /// Not on a node, because the closure of an index may trap.
  var runsIndexes = false
  private let offline: ActorCluster

  init(_ types: ActorTypes, _ options: ActorOptions) {
    self.types = types
    self.options = options
    offline = types.offline(options)
  }

  func problem(withType name: String) -> ReleaseProblem? {
    types[name] == nil && !needsNoCode(name) ? .unknownType(name) : nil
  }

  private func needsNoCode(_ type: String) -> Bool {
    type == UniqueClaim.typeName || options.retiredTypes.contains(type)
  }

  /// `nil` also for an unknown type.
  nonisolated(nonsending) func problem(with state: StoredState, of actor: ActorAddress) async
    -> ReleaseProblem?
  {
    do { try await types[actor.type]?.checkState(state, actor, offline, runsIndexes) } catch {
      return .state(actor, reason: "\(error)")
    }
    return nil
  }

  nonisolated(nonsending) func problem(withTimer name: String, _ message: Envelope) async
    -> ReleaseProblem?
  {
    guard options.checksTimers, !needsNoCode(message.actor.type) else {
      return nil
    }
    guard let type = types[message.actor.type] else {
      return .timer(name, message, reason: "its type is not in `actors`")
    }
    return await type.problem(with: message.invocation, in: offline).map {
      .timer(name, message, reason: $0)
    }
  }
}

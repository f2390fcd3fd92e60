import CycladesState
import DequeModule

/// Lets one call of each `CallIdentity` run at a time. The others wait until it has committed, and
/// then find its result in the replica.
struct IdentifiedCalls {
  private enum Name: Hashable {
    case key(ActorAddress, ExactString)
    case client(ActorAddress, CallID?)

    init(_ identity: CallIdentity, _ actor: ActorAddress) {
      self =
        identity.key.map { .key(actor, ExactString($0.aliases.first ?? $0.name)) }
        ?? .client(actor, identity.client?.id)
    }
  }

  /// Has an entry for each call in progress.
  private var duplicates: [Name: Deque<Work>] = [:]

  /// False if the call has to wait for another.
  mutating func begin(_ work: Work, _ identity: CallIdentity, of actor: ActorAddress) -> Bool {
    let name = Name(identity, actor)
    guard duplicates[name]?.append(work) == nil else { return false }
    duplicates[name] = []
    return true
  }

  /// Ends the call in progress, and returns the one that takes its place.
  mutating func next(after identity: CallIdentity, of actor: ActorAddress) -> Work? {
    let name = Name(identity, actor)
    if let next = duplicates[name]?.popFirst() { return next }
    duplicates[name] = nil
    return nil
  }
}

extension TypedMachine<ActorShard> {
  /// The answer to a call that must not run, because one of its identity has committed.
  func keptResult(_ identity: CallIdentity, of actor: ActorAddress, at time: UInt64) -> SmallBytes?
  {
    if let id = identity.client?.id, let kept = state.held?.results[id],
      kept.sequence >= id.sequence
    {
      return kept.sequence == id.sequence
        ? kept.result : CallResult.failure(.timeout, .unknown, "its client has given it up").encoded
    }
    guard let key = identity.key else { return nil }
    func result(as alias: String) -> SmallBytes? {
      let name = key.storedName(for: actor, alias: alias)
      return effects.reply(for: name, at: time).map {
        KeyedResult(state.keyedResult($0.reply, named: name)).answer(to: key)
      }
    }
    return result(as: key.name) ?? key.aliases.lazy.compactMap(result).first
  }
}

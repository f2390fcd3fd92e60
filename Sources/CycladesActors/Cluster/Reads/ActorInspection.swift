package import CycladesOperations
import CycladesState
import FoundationEssentials

/// One actor as it was committed at one instant, from ``ActorCluster/inspect(_:_:)``.
public struct ActorInspection<Actor: DurableActor>: Sendable, CustomStringConvertible {
  /// Its state, migrated. That is the initial one unless it ``isStored``.
  public let state: Actor.State
  let found: StoredActor

  /// False if it has only timers or messages.
  public var isStored: Bool { found.state != nil }
  /// Its timers that have not fired, the next one first.
  public var timers: [ActorTimer] { found.timers }
  /// The messages that have reached it and have not taken effect, oldest first. One may be running.
  public var mailbox: [ActorMessage] { found.mailbox }
  /// Its messages that no longer run by themselves, oldest first.
  public var setAside: [SetAsideMessage] { found.setAside }

  /// One line with the actor, its state, and the names of its timers and of its messages' methods.
  public var description: String {
    "\(found.actor): \(state); timers \(timers.map(\.name)), mailbox \(mailbox.map(\.method)), "
      + "set aside \(setAside.map(\.method))"
  }
}

/// An actor as a cluster or a backup has it, without the app's types.
package struct StoredActor: Sendable {
  package let actor: ActorAddress
  let state: StoredState?
  let details: ActorDetails
  private let shard: Int

  /// `nil` if nothing is left of it.
  fileprivate init?(
    _ actor: ActorAddress, _ state: StoredState?, _ details: ActorDetails, shard: Int
  ) {
    self.actor = actor
    self.state = state
    self.details = details
    self.shard = shard
    if state == nil, timers.isEmpty, mailbox.isEmpty, setAside.isEmpty { return nil }
  }

  /// Its mailbox also has the messages that were on their way. It reads the whole backup, and blocks.
  package init?(type: String, key: String, in backup: AppBackup) throws {
    let actor = ActorAddress(type: type, key: key)
    var (state, details) = (StoredState?.none, ActorDetails())
    try backup.readActors(.init(type: type, keyPrefix: key)) { _ in
    } state: { (type, key, found: StoredState) in
      if ActorAddress(type: type, key: key) == actor { state = found }
    } record: { record in
      switch record {
      case .timer(let message, let deadline) where message.actor == actor:
        let time = Date(timeIntervalSince1970: Double(deadline) / 1000)
        details.timers.append(
          ActorTimer(message.timer ?? "", of: actor, dueAt: time, message.invocation))
      case .waiting(let message, _, _) where message.actor == actor:
        details.mailbox.append(ActorMessage(record)!)
      case .setAside(let message, let reason) where message.actor == actor:
        let envelope = Envelope(actor: actor, invocation: message.invocation)
        details.setAside.append(
          .init(
            number: 0, envelope: envelope, timer: message.timer.map { ExactString($0) },
            reason: reason))
      default: break
      }
    }
    self.init(actor, state, details, shard: 0)
  }

  package var timers: [ActorTimer] { details.timers.sorted { $0.dueAt < $1.dueAt } }
  package var mailbox: [ActorMessage] { details.mailbox.filter(\.isOfApp) }
  package var setAside: [SetAsideMessage] {
    details.setAside.map { SetAsideMessage($0, shard: shard) }
  }

  package func state<Value: BackedUpValue>(as _: Value.Type) throws -> Value? {
    try state?.converted()
  }
}

extension ActorCluster {
  /// The state, the timers and the mailbox of an actor; `nil` if it has none of them.
  ///
  /// It sees all that has committed, and waits for no method, so it also works for an actor that is stuck.
  ///
  /// - Throws: `coding` if the state does not decode. `cyclades actor show` reads it without the app's types.
  public func inspect<Actor: DurableActor>(_ type: Actor.Type, _ key: String) async throws
    -> ActorInspection<Actor>?
  {
    let reader = try StateReader<Actor>(in: self)
    guard let found = try await storedActor(type: Actor.typeName, key: key) else { return nil }
    if let stored = found.state {
      return ActorInspection(state: try await reader.load(stored, key: key).state, found: found)
    }
    let initial = await Turn.withOwn(of: found.actor) {
      await Actor(actorSystem: self).whenLocal { $0.state }!
    }
    return ActorInspection(state: initial, found: found)
  }

  package func storedActor(type: String, key: String) async throws -> StoredActor? {
    let actor = ActorAddress(type: type, key: key)
    try checkSizes(actor, .deletion)
    guard !type.utf8.contains(UInt8(ascii: "/")) else { return nil }
    let shard = key.shard(among: options.shards)
    var state: StoredState?
    do {
      let details: ActorDetails = try await read(.actor(actor.path), of: shard) {
        state = StoredState(row: try $0.fieldSpan())
      }
      return StoredActor(actor, state, details, shard: shard)
    } catch let error as ActorError {
      throw ActorError(error.code, actor, .notDone, "shard \(shard) was not read: \(error.message)")
    }
  }
}

import CycladesState

extension ActorCluster {
  /// Changes an actor's state by hand, in turn with its calls, unless that has changed since it was inspected.
  ///
  /// ```swift
  /// let seen = try await cluster.inspect(Account.self, "42")
  /// try await cluster.edit(Account.self, "42", ifUnchangedSince: seen) { $0.isFrozen = false }
  /// ```
  ///
  /// Indexes, unique values and watchers follow as they do after a method, and the actor's leader logs the edit.
  /// Its timers and messages stay, and those that have failed are retried at once.
  ///
  /// - Parameters:
  ///   - type: The type of the actor.
  ///   - key: Its key.
  ///   - seen: What ``inspect(_:_:)`` gave for it. `nil` is refused, so that a wrong key creates no actor.
  ///   - change: Runs here, on a copy of the state that was inspected. It may change up to 8 MiB.
  /// - Throws: `changed`, the error of `change`, or what a call of a method could throw.
  public nonisolated(nonsending) func edit<Actor: DurableActor>(
    _ type: Actor.Type, _ key: String, ifUnchangedSince seen: ActorInspection<Actor>?,
    _ change: (inout Actor.State) throws -> Void
  ) async throws {
    let (actor, shared) = (StateReader<Actor>.address(key), try StateReader<Actor>(in: self).shared)
    guard let found = seen?.found, found.actor == actor else {
      let reason =
        seen.map { "the inspection is that of \($0.found.actor)" }
        ?? "it was not stored when it was inspected; check the key"
      throw ActorError(.misuse, actor, .notDone, reason)
    }
    let instance = try await Turn.withOwn(of: actor) {
      try await ActorInstance(found.state, shared, in: self, isReadable: false)
    }
    var state = await instance.actor.whenLocal { $0.state }!
    try change(&state)
    await instance.actor.whenLocal { [state] in $0.state = state }
    let (rules, bytesMax) = (found.details, 8 << 20)
    let made = try await instance.change(
      ChangeRequest(
        stateBytesMax: rules.stateBytesMax, collectionBytesMax: rules.collectionBytesMax,
        appVersion: Int32(clamping: rules.appVersion)))
    if let made, made.bytes.count > bytesMax {
      throw ActorError(
        .tooLarge, actor, .notDone,
        "the edit changes \(made.bytes.count) bytes, above 8 MiB; make several smaller ones. A pending "
          + "migration counts too"
      )
    }
    let edit = Repair.edit(
      digest: found.state?.digest, appVersion: rules.appVersion, change: made?.bytes,
      isDelta: made?.isDelta == true)
    _ = try await call(actor, edit.invocation(), nil)
  }

  /// Sets aside the oldest of an actor's messages that has failed, so that those behind it run.
  ///
  /// It is then among the ``setAsideMessages(after:limit:)``, and the actor's leader logs that.
  ///
  /// - Returns: False if no message in its mailbox has failed.
  @discardableResult public func setAsideFirstMessage<Actor: DurableActor>(
    of type: Actor.Type, _ key: String
  ) async throws -> Bool {
    let actor = StateReader<Actor>.address(key)
    return try await call(actor, Repair.setAsideFirstMessage.invocation(), nil)
      .decoded()
  }
}

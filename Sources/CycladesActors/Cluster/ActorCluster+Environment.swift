import CycladesState
public import FoundationEssentials

extension ActorCluster {
  /// The time for methods: the node's wall clock, or the virtual one of ``InMemoryActors`` and simulations.
  public var now: Date { clock?() ?? Date() }

  /// The value that ``ActorOptions/dependencies`` has for a type.
  ///
  /// ```swift
  /// try await actorSystem.dependency((any Mailer).self).send(text, to: key)
  /// ```
  ///
  /// - Throws: `badConfiguration` if it has none.
  public func dependency<Value: Sendable>(_ type: Value.Type = Value.self) throws -> Value {
    if let value = options.dependencies[type] { return value }
    throw ReplicationError(
      .badConfiguration,
      "`ActorOptions.dependencies` has no \(type): set it before the start (not done)")
  }
}

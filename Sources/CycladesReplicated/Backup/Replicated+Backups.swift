public import CycladesOperations
import CycladesReplication
public import CycladesState
public import CycladesStateMachine

extension Replicated {
  /// Writes a backup of the state, with its timers, events, handlers and idempotency keys, while the
  /// group serves. It has every command that completed before the call.
  ///
  /// - Parameters:
  ///   - folder: A new or empty folder on this machine. Nothing is left in it after an error.
  ///   - progress: Called whenever a part is written.
  public func backUp(to folder: String, progress: (@Sendable (BackupProgress) -> Void)? = nil)
    async throws(ReplicationError)
  {
    let calls = try replica(to: "be backed up").calls
    try await BackupCoordinator([calls], shardCount: 1).backUp(to: folder, reporting: progress)
  }

  /// Like ``start(_:_:)``, but a new group begins with a backup. Give every founder the same one.
  ///
  /// The backup is ignored if it is `nil`, if the data folder has data, or if the node joins a running
  /// group.
  ///
  /// - Throws: If the backup is damaged, of another state or a later app version, or not that of the
  ///   other founders. The data folder then stays without data.
  @inlinable public static func start(
    _ initial: State, _ configuration: ReplicatedConfiguration, restoringFrom backup: String?
  ) async throws(ReplicationError) -> Replicated {
    let (configuration, monitor) = try await configuration.beginStart()
    defer { monitor.endStart() }
    if let backup { try await configuration.restore(initial, from: backup, layout: nil) }
    return try await start(initial, configuration)
  }
}

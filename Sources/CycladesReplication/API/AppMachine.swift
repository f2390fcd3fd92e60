/// The machine of an app's typed state. The app's releases differ, so the host keeps them from
/// changing what was acknowledged; see `AppHistory`.
package protocol AppMachine: HaltingMachine {
  /// The app version that the log has reached.
  var appVersion: Int { get }
  /// How many commands and expiries made the state.
  var changeCount: UInt64 { get }
  /// The size of the state when it was last encoded or decoded.
  var encodedByteCount: Int { get }

  /// Continues at a version that is not lower, with a new `stateDigest`. Halts if this release does
  /// not have it.
  func begin(appVersion: Int)
  /// Sets `failure`, unless it is set.
  func halt(_ error: ReplicationError)
  func encodedState() throws(ReplicationError) -> [UInt8]
  /// Replaces the state of a new machine.
  func replaceState(with encoded: [UInt8]) throws
  /// A snapshot that is known to restore.
  func checkedSnapshot() throws(ReplicationError) -> any SnapshotSource
}

/// What a host knows of the app whose state it replicates.
package struct AppSettings: Sendable {
  /// The version that this release declares.
  var version: Int
  /// The groups below this number have an `AppMachine`, and all begin with the same state.
  var groupCount: Int
  var acceptsChangedResults: Bool

  package init(version: Int, groupCount: Int, acceptsChangedResults: Bool = false) {
    self.version = version
    self.groupCount = groupCount
    self.acceptsChangedResults = acceptsChangedResults
  }
}

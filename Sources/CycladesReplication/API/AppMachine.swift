import CycladesTransport
import Synchronization

/// The machine of an app's typed state. The app's releases differ, so the host keeps them from
/// changing what was acknowledged; see `AppHistory`.
package protocol AppMachine: HaltingMachine {
  /// The app version that the log has reached.
  var appVersion: Int { get }
  /// The log time at which its next timer fires.
  var nextTimerDeadline: UInt64? { get }
  /// How many commands and expiries made the state.
  var changeCount: UInt64 { get }
  /// The size of the state when it was last encoded or decoded, or a lower bound of it.
  var encodedByteCount: Int { get }
  /// Set while a large state's digest is missing. `stateDigest` would block to compute it.
  var pendingDigest: (any DetachedDigest)? { get }
  /// Whether a command will soon block unless that digest has been measured.
  var needsMeasurement: Bool { get }
  /// The `stateDigest` if it is that of a small state, and otherwise 0. It never blocks.
  var promptDigest: UInt64 { get }
  /// What a `StateRead` runs on; `nil` if the machine has halted.
  var view: AnyObject? { get }
  /// Whether `apply` is an app's own code, which a release of the app may change.
  var runsAppCode: Bool { get }
  /// Whether `restore` only collects a snapshot, which `finishRestoring` then decodes.
  var defersDecoding: Bool { get set }

  /// Continues at a version that is not lower, with a new `stateDigest`. Halts if this release does
  /// not have it.
  func begin(appVersion: Int)
  /// Sets `failure`, unless it is set.
  func halt(_ error: ReplicationError)
  /// Returns `nil` as soon as the encoding exceeds `limit`.
  func encodedState(atMost limit: Int) throws(ReplicationError) -> [UInt8]?
  /// Whether encoding the state would stall a reactor.
  func isLarge() -> Bool
  /// Any thread may call it, while no other uses the machine.
  func finishRestoring() throws
  /// Takes the state out of a machine that is no longer used, for another thread to free.
  func detachState() -> any Sendable
  /// Replaces the state of a new machine.
  func replaceState(with encoded: [UInt8]) throws
  /// A snapshot that is known to restore.
  func checkedSnapshot() throws(ReplicationError) -> any SnapshotSource
}

/// What a host knows of the app whose state it replicates.
package struct AppSettings: Sendable {
  /// The version that this release declares.
  package var version: Int
  /// The groups below this number have an `AppMachine`, and all begin with the same state.
  var groupCount: Int
  var acceptsChangedResults: Bool
  /// The node's hosts share these, because a peer keeps only the last announcement of any of them.
  let needsVersionEntry = NodeFlag()
  let isEncoding = NodeFlag()
  let holdsVersion = NodeFlag()
  let requiresLatestVersion = NodeFlag()
  let hasData = NodeFlag()
  let isReplacement = NodeFlag()
  let epochs = Lock(NodeEpochs())

  /// The floor of an app's cluster version.
  static let clusterVersion: UInt32 = 7
  /// That of an app whose machines can have sorted runs.
  static let runsVersion: UInt32 = 8
  /// Idempotency keys have digests and can be erased, and claims are settled without a turn.
  static let latestVersion: UInt32 = 9

  /// Keeps the app version of the whole cluster from rising, or ends that. Any thread may call it.
  package func holdVersion(_ isHeld: Bool) { holdsVersion.set(isHeld, by: HostShare(count: 1)) }

  package init(version: Int, groupCount: Int, acceptsChangedResults: Bool = false) {
    self.version = version
    self.groupCount = groupCount
    self.acceptsChangedResults = acceptsChangedResults
  }
}

/// A condition that holds for a node while it holds for any of its hosts, of which there are at most 64.
final class NodeFlag: Sendable {
  private let hosts = Atomic<UInt64>(0)

  var isSet: Bool { hosts.load(ordering: .relaxed) != 0 }

  func set(_ isSet: Bool, by share: HostShare) {
    if isSet {
      hosts.bitwiseOr(1 << share.index, ordering: .relaxed)
    } else {
      hosts.bitwiseAnd(~(1 << share.index), ordering: .relaxed)
    }
  }
}

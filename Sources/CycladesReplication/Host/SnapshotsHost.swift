import CycladesPaxos
import Logging

/// What `Snapshots` needs of its host.
protocol SnapshotsHost: SnapshotReceiverHost, SnapshotProviderHost {
  var node: NodeID { get }
  var folder: DataFolder { get }
  var log: Log { get }
  var configuration: HostConfiguration { get }
  var runs: RunStore? { get }
  /// The groups with a replica here.
  var held: [Int] { get }
  func replica(_ group: Int) -> Group?
  func makeMachine(_ group: Int) -> any StateMachine
  /// See `ForkSeeder`.
  func isSeeding(_ group: Int) -> Bool
  /// Stops the host.
  func fail(_ error: ReplicationError, _ message: Logger.Message)
  /// See `EncodingScheduler`.
  func takeTurnToEncode(_ replica: Group) -> Bool
  /// See `SiblingHosts`.
  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int)
}

extension SnapshotsHost {
  func mayShare(_ snapshot: StoredSnapshot) -> Bool {
    // A run's ID has a digest of its rows, so no peer asks for one of a diverged state.
    snapshot.id.lastSeal != nil
      || replica(Int(snapshot.id.group))?.core.mayShareSnapshot(after: snapshot.slot) == true
  }
}

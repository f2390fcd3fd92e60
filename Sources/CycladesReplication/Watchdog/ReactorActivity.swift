import CycladesPaxos
import CycladesTransport
import Synchronization

/// The state that a host shares with its watchdog and with the node's other hosts. Times are in
/// nanoseconds of the reactors' clock.
package final class ReactorActivity: Sendable {
  /// The time of the host's last tick; 0 before the first. Written by the host.
  let tickedAt = Atomic<UInt64>(0)
  /// When the reactor was last seen in a stall. Written by the watchdog.
  let stalledAt = Atomic<UInt64>(0)
  /// The peers that the watchdog reports to. Written by the host.
  let peers = Lock<[NodeID: SocketAddress]>([:])
  /// The peers whose link was lost, so that the watchdog's connection may be dead too.
  let lostPeers = Lock<Set<NodeID>>([])
  /// By peer: for how long the host's heartbeats have waited behind other frames. The host adds to
  /// it, and the watchdog reports it as a stall.
  let delays = Lock<[NodeID: UInt64]>([:])
}

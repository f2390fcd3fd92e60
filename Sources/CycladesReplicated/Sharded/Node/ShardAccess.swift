package import CycladesPaxos
package import CycladesReplication
package import CycladesState
package import CycladesTransport

/// The shards of one reactor, for a runtime that is built on them. Confined to that reactor.
package protocol ShardAccess<State>: AnyObject {
  associatedtype State: ReplicatedState
  typealias Completion = (Result<[UInt8], ReplicationError>) -> Void

  var reactor: Reactor { get }
  var node: NodeID { get }
  /// Held weakly.
  var observer: (any ShardObserver)? { get set }
  /// This node and the peers that it is connected to.
  var reachableNodes: [NodeID] { get }
  /// The lowest app version that the releases of the nodes declare; `nil` while one is unreachable.
  var lowestDeclaredVersion: Int? { get }

  /// Whether all nodes know the formats of cluster version 9, for good.
  var usesLatestFormats: Bool { get }

  var runStatus: RunStatus { get }
  /// Of a node with *n* reactors, the one with index *i* has the shards of the groups whose remainder is *i*.
  var layout: KnownLayout { get }
  /// Whether a replica of this reactor has shards that are on their way to a new group.
  var isForking: Bool { get }
  /// Whether no group of this reactor has had anything to do for a while.
  var isCalm: Bool { get }
  /// Asks for other groups or leaders. It has to be repeated for as long as it holds.
  func request(_ request: LayoutRequest)
  /// The `HOST:PORT` at which the nodes reach one of them.
  func address(of node: NodeID) -> String?

  /// How many bytes of large calls and entries should be on their way to a node.
  func sendWindow(to node: NodeID) -> Int
  func runCounters(of shard: UInt32) -> RunCounters
  /// The node to try. Without a replica here it may be any member.
  func leader(of shard: UInt32) -> NodeID?
  /// The leader that this node's replica knows.
  func knownLeader(of shard: UInt32) -> NodeID?
  /// A number that identifies this node's term as a shard's leader; `nil` if it does not lead.
  func term(of shard: UInt32) -> UInt64?
  /// This node's replica. Not to be called from an observer or from the completion of a write.
  func machine(of shard: UInt32) -> TypedMachine<State>?
  /// Proposes a command to any shard of the cluster.
  func write(_ command: [UInt8], to shard: UInt32, _ completion: @escaping Completion)
  /// Completes when this node's replica may be read linearizably.
  func confirmRead(of shard: UInt32, _ completion: @escaping Completion)
  /// Whether this node is transferring the leadership of a shard.
  func isTransferring(shard: UInt32) -> Bool
  /// Keeps the app version of the whole cluster from rising, or ends that.
  func holdAppVersion(_ isHeld: Bool)
  /// Sends bytes to an observer on any reactor of another node, at most once.
  func send(_ message: [UInt8], to node: NodeID)
}

/// Hears of a reactor's shards and of other nodes' observers.
package protocol ShardObserver: AnyObject {
  /// Called inside `apply`.
  func eventsChanged(in shard: UInt32)
  func received(_ message: RawSpan, from node: NodeID)
  /// See `ActorRecord.outdatedTypes`.
  func outdatedTypes(in shard: UInt32) -> [String]?
}

extension ShardObserver {
  package func outdatedTypes(in shard: UInt32) -> [String]? { nil }
}

/// An observer whose work in progress a planned handover lets finish.
package protocol ShardDrainer: ShardObserver {
  var drainTimeout: Duration { get }

  /// While a shard drains, no new work starts in it.
  func setDraining(_ isDraining: Bool, shard: UInt32)
  /// Whether all work that has started in a shard has committed.
  func isDrained(shard: UInt32) -> Bool
  /// Returns a test of whether any of the calls made so far still waits for another node.
  func pendingCalls() -> () -> Bool
}

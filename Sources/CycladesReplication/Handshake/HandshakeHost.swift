import CycladesPaxos
import CycladesTransport
import Logging

/// What a `Handshake` needs of its host.
protocol HandshakeHost: AnyObject {
  var isStopping: Bool { get }
  var founding: ClusterFounding! { get }
  /// The local replicas, with those that are being dropped.
  var heldReplicas: [Group] { get }

  /// Adds what the layers above the host announce.
  func describeApp(in hello: inout PeerHello)
  /// The reason to refuse a peer of an app that began with another backup, if any.
  func refusal(ofSourceIn hello: PeerHello) -> String?
  /// The refusal of a peer of an app if a recovery has declared one of the two nodes lost.
  func refusal(ofEpochsIn hello: PeerHello) -> PeerRefusal?
  /// Whether there is room for another peer.
  func makeRoom(for peer: NodeID) -> Bool

  func connect(to peer: NodeID, at address: SocketAddress)
  /// Tells the replicas that a connected peer's messages count.
  func opened(_ peer: NodeID)
  /// Sends another hello on the link to a peer, because its content has changed.
  func resendHello(to peer: NodeID)
  /// Leaves the groups that this node was about to found.
  func joinRunningCluster()
  func propose(members: [Member], of group: UInt32) throws(ReplicationError)
  func fail(_ error: ReplicationError, _ message: Logger.Message)
}

/// What the parts of a `Handshake` share.
struct HandshakeContext {
  let configuration: HostConfiguration
  let folder: DataFolder
  let storage: Log
  let directory: PeerDirectory
  let reactor: Reactor
  let logger: Logger
  /// A callback that may outlive the host must retain it.
  unowned let host: any HandshakeHost

  var node: NodeID { configuration.node }
  /// In nanoseconds.
  var now: UInt64 { reactor.now.nanoseconds }

  /// Stops the host, but not from within the handshake, whose connection the stop closes.
  func failSoon(_ error: ReplicationError, _ message: Logger.Message) {
    reactor.schedule(after: .zero) { [host = host as any HandshakeHost] in
      if !host.isStopping { host.fail(error, message) }
    }
  }
}

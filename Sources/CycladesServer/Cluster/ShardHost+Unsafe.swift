import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The server's interface to the replication layer.
///
/// `ReplicaHost` implements it. Tests substitute a fake to produce outcomes that a healthy cluster
/// does not: no leader, overload, unknown outcomes and replies out of order.
protocol ShardHost: AnyObject {
  /// This reactor's replica of a shard, for inspection; `nil` if it has none.
  func shard(_ group: UInt32) -> StoreShard?

  /// Whether any reactor of this node has a replica of a group: a shard or the cluster map.
  func isHeld(_ group: UInt32) -> Bool

  /// Receives the outcome of every command.
  var delegate: (any ReplicaHostDelegate)? { get set }

  /// The bytes sent to peers in every later handshake.
  var announcement: [UInt8] { get set }

  /// Starts replication.
  func start() throws

  /// Transfers the leadership of this node's groups to other nodes, then calls `done`.
  func handOver(_ done: @escaping () -> Void)

  /// Stops replication. Commands in flight complete as far as they are committed.
  func stop()

  /// Submits a command that `encode` writes into the batch of the group; completed exactly once.
  func write(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void)

  /// Submits a command that is packed already; completed exactly once.
  func write(_ group: UInt32, _ context: RequestContext, _ command: RawSpan)

  /// Retains a large argument in its receive buffer; `nil` if it must be copied.
  func keep(_ argument: RawSpan, for group: UInt32) -> Bytes?

  /// Submits a packed command around a retained argument; completed exactly once.
  func write(_ group: UInt32, _ context: RequestContext, _ command: KeptCommand)

  /// Submits a read-only command, answered linearizably without a log entry.
  func read(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void)

  /// Submits a read-only command that is packed already.
  func read(_ group: UInt32, _ context: RequestContext, _ query: RawSpan)

  /// Broadcasts a notice to the connected nodes, with at-most-once delivery.
  func notify(_ notice: RawSpan)

  /// Sends a notice to one node, with at-most-once delivery.
  func notify(_ notice: RawSpan, to peer: NodeID)

  /// Broadcasts a notice that is repeated periodically, so slow peers may be skipped.
  func remind(_ notice: RawSpan)

  /// Broadcasts bulk to the nodes that `isWanted` selects, without delaying other traffic.
  func stream(_ notice: RawSpan, to isWanted: (NodeID) -> Bool)

  /// Whether much of that waits for a node, and whether it does for any that is alive.
  func isBacklogged(_ peer: NodeID) -> Bool
  var hasBacklog: Bool { get }

  /// The node that leads a group, as far as this node knows.
  func leader(of group: UInt32) -> NodeID?

  /// The replicas of this node, by group.
  var groups: [GroupStatus] { get }

  /// The groups with a replica on this reactor, in ascending order, and their states.
  var held: [Int] { get }
  var heldGroups: [GroupStatus] { get }

  /// The other nodes.
  var peers: [PeerStatus] { get }

  /// Parts of `peers`, which are cheaper to get in a large cluster.
  func peer(_ node: NodeID) -> PeerStatus?
  var connectedPeers: [NodeID] { get }

  /// Whether a node, which may be this one, is in a long command, so that its notices are late.
  func isStalled(_ node: NodeID) -> Bool

  /// The size and counters of this node's log.
  var logStatus: LogStatus { get }
  var diskPressure: DiskPressure { get }

  /// The cluster time in milliseconds since 1970, by the clocks of a majority of nodes.
  var time: UInt64 { get }

  /// The skew of each wrong clock, in seconds; positive if it is ahead.
  var clockErrors: [NodeID: Int] { get }
}

extension ReplicaHost: ShardHost {
  func shard(_ group: UInt32) -> StoreShard? { machine(of: group) as? StoreShard }

  func isHeld(_ group: UInt32) -> Bool { machine(of: group) != nil }
}

extension ShardHost {
  func isHeld(_ group: UInt32) -> Bool { shard(group) != nil }

  func stream(_ notice: RawSpan, to isWanted: (NodeID) -> Bool) { notify(notice) }
  func isBacklogged(_ peer: NodeID) -> Bool { false }
  var hasBacklog: Bool { false }

  var held: [Int] { groups.map { Int($0.id) } }
  var heldGroups: [GroupStatus] { groups }

  func peer(_ node: NodeID) -> PeerStatus? { peers.first { $0.node == node } }
  var connectedPeers: [NodeID] { peers.filter(\.isConnected).map(\.node) }

  /// Submits a parsed request. It is packed directly into its batch, or around a large argument.
  func submit(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    to group: UInt32, isWrite: Bool, tag: ConnectionTag? = nil, _ context: RequestContext
  ) {
    let size = PackedCommand.byteCount(arguments)
    if isWrite, let large = largeArgument(of: arguments, size),
      let body = keep(arguments[large], for: group)
    {
      let (head, tail) = PackedCommand.around(large, command, arguments, version)
      var prefix = Reply()
      tag?.encode(into: &prefix)
      return write(group, context, KeptCommand(head: prefix.bytes + head, body: body, tail: tail))
    }
    unsafe submit(byteCount: size, to: group, isWrite: isWrite, tag: tag, context) {
      unsafe PackedCommand.encode(command, arguments, version, into: $0)
    }
  }

  /// Submits a command that is packed already.
  func submit(
    _ packed: [UInt8], to group: UInt32, isWrite: Bool, tag: ConnectionTag?,
    _ context: RequestContext
  ) {
    if tag == nil {
      return isWrite ? write(group, context, packed.rawSpan) : read(group, context, packed.rawSpan)
    }
    unsafe submit(byteCount: packed.count, to: group, isWrite: isWrite, tag: tag, context) {
      unsafe $0.copyMemory(from: packed, byteCount: packed.count)
    }
  }

  @inline(__always)
  private func submit(
    byteCount: Int, to group: UInt32, isWrite: Bool, tag: ConnectionTag?, _ context: RequestContext,
    _ encode: (UnsafeMutableRawPointer) -> Void
  ) {
    let offset = tag == nil ? 0 : ConnectionTag.byteCount
    func encodeAll(_ start: UnsafeMutableRawPointer) {
      if let tag {
        unsafe start.storeBytes(of: tag.code.littleEndian, as: UInt16.self)
        unsafe start.storeBytes(of: tag.connection.littleEndian, toByteOffset: 2, as: UInt64.self)
      }
      unsafe encode(start + offset)
    }
    if isWrite {
      unsafe write(group, context, byteCount: offset + byteCount, encodeAll)
    } else {
      unsafe read(group, context, byteCount: offset + byteCount, encodeAll)
    }
  }

  /// The index of an argument that is large and makes up nearly all of the request.
  private func largeArgument(of arguments: borrowing Arguments, _ size: Int) -> Int? {
    guard size >= KeptCommand.byteCountMin else { return nil }
    for index in 1..<arguments.count where arguments[index].byteCount > size - 4096 {
      return index
    }
    return nil
  }
}

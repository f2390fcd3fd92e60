import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// What the server asks of the replication layer.
///
/// `ReplicaHost` implements it. Tests put a host of their own in its place, to produce at will the
/// outcomes that a healthy cluster does not: no leader, overload, outcome unknown, replies out of
/// order.
protocol ShardHost: AnyObject {
  /// This node's copy of a shard, to be looked at; `nil` when it holds none.
  func shard(_ group: UInt32) -> StoreShard?

  /// Whether any reactor of this node has a replica of a shard.
  func isHeld(_ group: UInt32) -> Bool

  /// Told the outcome of every command.
  var delegate: (any ReplicaHostDelegate)? { get set }

  /// Told to peers at every handshake from now on.
  var announcement: [UInt8] { get set }

  /// Begins to take part.
  func start() throws

  /// Has other nodes lead what this one does, then calls back.
  func handOver(_ done: @escaping () -> Void)

  /// Ends taking part; commands in flight are completed as far as they are decided.
  func stop()

  /// Submits a command that `encode` writes into the batch of the group; completed exactly once.
  func write(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void)

  /// Submits a command that is packed already; completed exactly once.
  func write(_ group: UInt32, _ context: RequestContext, _ command: RawSpan)

  /// Keeps a large argument where it was received; `nil` when it has to be copied.
  func keep(_ argument: RawSpan, for group: UInt32) -> Bytes?

  /// Submits a packed command around an argument that was kept; completed exactly once.
  func write(_ group: UInt32, _ context: RequestContext, _ command: KeptCommand)

  /// Submits a read-only command, answered linearizably without a log entry.
  func read(
    _ group: UInt32, _ context: RequestContext, byteCount: Int,
    _ encode: (UnsafeMutableRawPointer) -> Void)

  /// Submits a read-only command that is packed already.
  func read(_ group: UInt32, _ context: RequestContext, _ query: RawSpan)

  /// Passes bytes to the other nodes' servers: at most once, to those that are connected.
  func notify(_ notice: RawSpan)

  /// As above, to one of them.
  func notify(_ notice: RawSpan, to peer: NodeID)

  /// The same for what is said again soon, so that those who are behind can do without.
  func remind(_ notice: RawSpan)

  /// The node that leads a group, as far as this node knows.
  func leader(of group: UInt32) -> NodeID?

  /// The replicas of this node, by group.
  var groups: [GroupStatus] { get }

  /// The other nodes.
  var peers: [PeerStatus] { get }

  /// This node's log.
  var logStatus: LogStatus { get }

  /// What time it is, in milliseconds since 1970, by the clocks of most nodes.
  var time: UInt64 { get }

  /// By how many seconds nodes' clocks are ahead, where they are wrong; or behind, below zero.
  var clockErrors: [NodeID: Int] { get }
}

extension ReplicaHost: ShardHost {
  func shard(_ group: UInt32) -> StoreShard? { machine(of: group) as? StoreShard }
}

extension ShardHost {
  func isHeld(_ group: UInt32) -> Bool { shard(group) != nil }

  /// Submits a request as it was parsed, packed straight into the batch that it travels in, or around
  /// a large argument.
  func submit(
    _ command: Command, _ arguments: borrowing Arguments, _ version: RESPVersion,
    to group: UInt32, isWrite: Bool, _ context: RequestContext
  ) {
    let size = PackedCommand.byteCount(arguments)
    if isWrite {
      if let large = largeArgument(of: arguments, size),
        let body = keep(arguments[large], for: group)
      {
        let (head, tail) = PackedCommand.around(large, command, arguments, version)
        return write(group, context, KeptCommand(head: head, body: body, tail: tail))
      }
      unsafe write(group, context, byteCount: size) {
        unsafe PackedCommand.encode(command, arguments, version, into: $0)
      }
    } else {
      unsafe read(group, context, byteCount: size) {
        unsafe PackedCommand.encode(command, arguments, version, into: $0)
      }
    }
  }

  /// The argument that is worth to be kept: a large one, beside which there is little.
  private func largeArgument(of arguments: borrowing Arguments, _ size: Int) -> Int? {
    guard size >= KeptCommand.byteCountMin else { return nil }
    for index in 1..<arguments.count where arguments[index].byteCount > size - 4096 {
      return index
    }
    return nil
  }
}

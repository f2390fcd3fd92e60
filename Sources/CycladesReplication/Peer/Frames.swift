import CycladesTransport

/// The flags of the frames that hosts exchange.
enum Frames {
  /// Set on every query, because release 0.5.0 otherwise sends no partial reply.
  static let acceptsPartialReply: UInt16 = 1
  /// Flag of a pre-vote (`canvass`) that must not make its receiver rejoin the group.
  static let forNonMember: UInt16 = 1
  /// Set on every node heartbeat (`pulse`), because release 0.5.0 otherwise connects no watchdog.
  static let acceptsWatchdog: UInt16 = 1
  /// Flag of a node heartbeat from a `Watchdog`. Its `slot` is the stall since the last one, in
  /// nanoseconds.
  static let fromWatchdog = LegacyHello.fromWatchdog
  /// On a heartbeat: the next one follows only after the slow interval.
  static let isSlowHeartbeat: UInt16 = 4
  // `DiskFault` has the next flags of a heartbeat. They are about reactor `extra` of the sender's
  // `count`.
  /// Set on every heartbeat since release 0.5.0.
  static let answersPings: UInt16 = 32
  // The next flags make a `pulse` a frame about its own connection.
  /// Asks for a pong.
  static let ping: UInt16 = 64
  /// Follows a listener's hello, and answers each ping. `time` is the sender's wall clock, and `chain`
  /// its monotonic one, both in milliseconds.
  static let pong: UInt16 = 128
  /// A first frame that asks to be connected to node `slot`; see `PeerRelay`. `extra` and `count` are the
  /// sender's incarnation and boot number.
  static let asksForRelay: UInt16 = 256
  /// The connection is the sender's `BulkLane` for transfers.
  static let opensTransfers: UInt16 = 512
  /// Flag of a `learn` that another follows, within the credit in the `count` of its `fetch`.
  static let hasSuccessor: UInt16 = 1

  /// The kind of a `reply` frame, stored in its flags.
  enum ReplyKind: UInt16 {
    case writeReplies = 1
    case outOfOrder = 2
    case readReplies = 3
    case notLeader = 4
  }
}

/// Limits on the connections between peers and on their frames.
enum PeerFrames {
  /// A connection is closed if no hello arrives in this time. The peer may be paused or its machine
  /// gone, and a side that sends nothing would never notice.
  static let helloTimeout = Duration.seconds(2)

  /// A peer's reactors share its port and the kernel picks one at random, so a link redials until
  /// the hello comes from the right one. With 16 reactors one link in 1,000 gives up; the reactor
  /// that it reached then passes the frames on.
  static let mismatchesMax = 107

  /// The largest frame, in bytes. Independent of this node's limits, because a peer may have larger
  /// ones and would resend a refused frame forever.
  static let byteCountMax = 1 << 30

  /// The bytes of undecided entries at which a leader stops proposing. Together with one more entry
  /// they must fit into a promise frame.
  static func windowBytes(_ limits: HostLimits) -> Int {
    let fitting = byteCountMax - limits.commandBytesMax - 2 * limits.requestBytesTarget
    return min(max(64 << 20, 2 * limits.commandBytesMax), fitting - (2 << 20))
  }

  static let mode = Mode.frames(maximumSize: byteCountMax)
}

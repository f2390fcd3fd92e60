/// An input to a replica.
public enum Event {
  /// The current time, in nanoseconds of a monotonic clock.
  ///
  /// The core has no other clock. It expects a tick at least every half heartbeat interval.
  case tick(now: UInt64)
  /// The shell has no work for the replica, and its failure detector considers the nodes in
  /// `present` alive. The group quiesces if they give it a quorum and it has no work of its own.
  ///
  /// A replica that `isQuiet` needs no ticks, but the shell must report nodes that fall `silent`.
  /// Its failure detector must count a `quiesce` message as a heartbeat of the sender.
  case idle(present: [NodeID])
  /// The failure detector has heard nothing from a node for an election timeout. Wakes a quiescent
  /// replica that depends on the node.
  case silent(NodeID, now: UInt64)
  /// A node's process has exited, as far as the shell can tell. Its followers elect a new leader at
  /// once. A false report is harmless: a quorum that still hears the leader keeps it.
  case ended(NodeID, now: UInt64)
  /// A message arrived from a node whose disk has the given incarnation.
  case received(Message, from: NodeID, incarnation: UInt64 = 0)
  /// Everything persisted with this token or an earlier one is durable.
  case persisted(token: UInt64)
  /// A client asks the leader for a linearizable read. The result is `readReady` or `readRefused`
  /// with the same id. Pass a fresh reading of the clock of `tick` to let a lease serve the read at
  /// once.
  case read(id: UInt64, now: UInt64? = nil)
  /// A follower read: like `read`, but a follower asks the leader for a read index, and serves the
  /// read once it has applied that slot.
  case readHere(id: UInt64)
  /// The connection to a peer was established again. Messages sent before may have been lost.
  case connected(NodeID, incarnation: UInt64 = 0)
  /// The log was compacted: the entries up to this slot are decided, durable, covered by a
  /// snapshot, and no longer in the log.
  ///
  /// Also report this after `start` if the log does not begin at slot 1.
  case compacted(through: Slot)
  /// A snapshot of the state after this slot was installed: it is durable and the state machine
  /// holds it.
  ///
  /// Report this only if `canInstall(through:)` returned true immediately before. The log may drop
  /// the entries up to this slot and must keep later ones. `schedule` is the snapshot's membership
  /// schedule, or nil if it equals the replica's.
  case installed(through: Slot, schedule: MembershipSchedule? = nil)
}

extension Event {
  /// Whether the event wakes a quiescent replica. If so, send a tick first, because the replica's
  /// clock has not advanced.
  public var needsTick: Bool {
    switch self {
    case .tick, .idle, .silent, .ended, .persisted, .compacted, .received(.quiesce, _, _): false
    default: true
    }
  }
}

/// An action that a replica asks of its shell. The shell performs effects in order.
public enum Effect {
  /// Write the promise after all earlier writes, and report the token when it is durable.
  case persistPromise(Ballot, token: UInt64)
  /// Write the entry after all earlier writes, and report the token when it is durable.
  case persistEntry(Entry, token: UInt64)
  /// Send the message once all writes up to the token `after` are durable.
  case send(Message, to: NodeID, after: UInt64?)
  /// Apply the decided entry. Entries come in slot order, each once in the lifetime of the core.
  case apply(Entry)
  /// The slot applied last decided a new membership, which takes effect at `effectiveFrom`.
  case membershipChanged(Membership, effectiveFrom: Slot)
  /// Read the decided entries `from...through` from the log, where they are durable, and send them
  /// in `learn` messages. A prefix is enough; the peer asks for the rest.
  case provide(to: NodeID, from: Slot, through: Slot)
  /// Send the peer a snapshot, because it needs slots that were compacted.
  ///
  /// Occurs at most once per heartbeat interval and peer. The shell may ignore it; the peer asks
  /// again.
  case provideSnapshot(to: NodeID)
  /// The read may be served now: every write it must see has been applied.
  case readReady(id: UInt64)
  /// The read cannot be served by this replica.
  case readRefused(id: UInt64)
  /// Replicas have diverged: their digests of the state after the slot `behind` differ.
  ///
  /// If `isOutvoted`, a quorum agrees on another state. This replica's state must not be served,
  /// and must be rebuilt from a peer; it keeps its vote meanwhile. Otherwise no quorum agrees, and
  /// the shell can only alert an operator.
  case stateDiffers(behind: Slot, isOutvoted: Bool)
  /// The role, the known leader or the ballot changed.
  case roleChanged(Role, leader: NodeID?, ballot: Ballot)
}

/// The role of a replica in its group.
public enum Role: Sendable, Hashable, CaseIterable {
  /// Accepts and learns entries, and watches for the leader's failure.
  case follower
  /// Has started a ballot and is collecting promises.
  case candidate
  /// Owns a ballot that a quorum has promised, and proposes entries.
  case leader
}

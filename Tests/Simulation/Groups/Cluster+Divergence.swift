import CycladesTesting
import CycladesPaxos

// State divergence, and the shell's part in repairing it: the shell reports a digest after every
// slot, and rebuilds a replica that is outvoted.

extension Cluster {
  private static let outvotedTimeout: UInt64 = 1_000_000_000

  /// Corrupts a node's state, unless the others could then no longer tell which state is right.
  func diverge(_ index: Int) {
    guard nodes[index].isUp,
      nodes.allSatisfy({ !$0.isMuted && !$0.isCorrupt && $0.outvotedAt == nil })
    else { return }
    damageState(of: index)
  }

  /// Corrupts a node's state without the protocol's knowledge.
  package func damageState(of index: Int) {
    let node = nodes[index]
    node.machine.corrupt(on: index)
    node.isCorrupt = true
    statistics.diverged += 1
    trace.note(at: now, "the state of \(node.id) is corrupted")
  }

  /// The number of replicas that were rebuilt.
  package var begunAnew: Int { statistics.begunAnew }

  func noteState(of index: Int) {
    let node = nodes[index]
    guard node.applied > 0 else { return }
    var effects: [Effect] = []
    // Under load the next write repairs a register. A real digest still differs then: it covers all
    // replies.
    let corruption = options.isSteady && node.isCorrupt ? UInt64(index + 1) : 0
    node.core!.noteState(
      Snapshot.hash(node.machine.words) ^ corruption, behind: node.applied, into: &effects)
    node.effects += effects
  }

  func stateDiffers(after slot: Slot, isOutvoted: Bool, on index: Int) {
    let node = nodes[index]
    let how = isOutvoted ? "is outvoted on its state" : "finds no quorum for any state"
    trace.note(at: now, "\(node.id) \(how) after slot \(slot)")
    guard swarm.divergeWeight > 0 || statistics.diverged > 0 else {
      fail(.agreement, "node \(node.id) \(how) after slot \(slot)")
      return
    }
    guard isOutvoted else { return }
    if options.isSteady, !node.isCorrupt, node.outvotedAt == nil {
      fail(.agreement, "node \(node.id) is outvoted after slot \(slot), but its state is correct")
    }
    node.outvotedAt = now
  }

  /// Takes the next step to rebuild an outvoted replica. With odd seeds it keeps its log, as a
  /// `ReplicaHost` does. With even ones it drops that too, as after the loss of a snapshot.
  func rebuildIfOutvoted(_ index: Int) {
    guard let outvotedAt = nodes[index].outvotedAt, let core = nodes[index].core else { return }
    if seed % 2 == 1 {
      replaceState(of: index)
    } else if core.commit == core.last || now - outvotedAt > Cluster.outvotedTimeout {
      dropReplica(index)
    }
  }

  /// Copies the leader's state, and replays the log on it once this replica has applied as much.
  private func replaceState(of index: Int) {
    let node = nodes[index]
    guard var (machine, slot) = node.replacement else {
      guard let leader = node.core!.leader.map({ Int($0.rawValue) - 1 }),
        nodes[leader].core?.role == .leader, !nodes[leader].isCorrupt,
        network.isOpen(from: leader, to: index), random.chance(200)
      else { return }
      return node.replacement = (nodes[leader].machine, nodes[leader].applied)
    }
    guard slot <= node.applied else { return }
    while slot < node.applied {
      _ = machine.apply(decided[Int(slot)] as! Command)
      slot += 1
    }
    trace.note(at: now, "\(node.id) replaces its state")
    (node.machine, node.isCorrupt) = (machine, false)
    endRebuild(index)
    node.core!.replaceState()
    noteState(of: index)
    perform(index)
  }

  /// Records that a replica has a new state.
  func endRebuild(_ index: Int) {
    if nodes[index].outvotedAt != nil { statistics.begunAnew += 1 }
    (nodes[index].outvotedAt, nodes[index].replacement) = (nil, nil)
  }

  /// Drops a replica's state and log, but keeps its promises.
  private func dropReplica(_ index: Int) {
    let node = nodes[index]
    trace.note(at: now, "\(node.id) drops its state and log to rebuild")
    node.forgotten = max(node.forgotten, node.core!.last)
    let promised = node.core!.ballot
    crash(index)
    node.disk.dropLog(promising: promised)
    endRebuild(index)
    start(index)
  }

  /// Lowers `forgotten` to the slot that a later leader audits, which bounds what this node's lost
  /// votes can have decided.
  func unmute(_ index: Int, _ message: Message) {
    let node = nodes[index]
    guard node.isMuted, case .audit(let ballot, let slot, _, _) = message,
      ballot > node.promisedAtStart
    else { return }
    node.forgotten = min(node.forgotten, slot)
    node.core!.forgotten = node.forgotten
  }
}

extension Message {
  /// Whether the message asks for a vote or for consent to quiesce, which a node that dropped its
  /// log must not give.
  var asksForVote: Bool {
    switch self {
    case .prepare, .stand, .quiesce: true
    default: false
    }
  }
}

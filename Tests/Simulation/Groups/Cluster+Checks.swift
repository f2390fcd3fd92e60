import CycladesPaxos
import CycladesPlanted
import CycladesTesting

// The invariants, each checked at the point where it could first be violated. The checks see all
// nodes at once.

extension Cluster {
  func fail(_ kind: SimulationFailure.Kind, _ message: String) {
    guard failure == nil else { return }
    failure = SimulationFailure(kind: kind, message: message, time: now)
    trace.note(at: now, "FAILED, \(kind.rawValue): \(message)")
  }

  /// Applies an entry to a node's state machine, and checks order and agreement.
  ///
  /// Returns the value that the command found; nil if its client has moved on to a later operation.
  func execute(_ entry: Entry, on index: Int) -> Int? {
    let node = nodes[index]
    guard entry.slot == node.applied + 1 else {
      fail(.order, "node \(node.id) applies slot \(entry.slot) after \(node.applied)")
      return 0
    }
    node.applied = entry.slot
    let command = entry.payload as! Command
    if entry.slot <= Slot(decided.count) {
      if decided[Int(entry.slot) - 1] !== command {
        fail(.agreement, "node \(node.id) applies a different value in slot \(entry.slot)")
      }
    } else {
      decided.append(command)
      steady?.decidedAt.append(now)
      _ = model.apply(command)
      hashes.append(Snapshot.hash(model.words))
      noteMembership(command, in: entry.slot)
      schedules.append(schedule)
      statistics.decided += 1
      if let attempt = command.attempt, refused.contains(attempt.number) {
        fail(.honesty, "slot \(entry.slot) holds an operation that was reported as not done")
      }
    }
    let found = node.machine.apply(command)
    if planted("applyDifferently"), index == 1, entry.slot % 16 == 0 {
      node.machine.corrupt(on: index)
    }
    noteState(of: index)
    return found
  }

  func apply(_ entry: Entry, on index: Int) {
    if entry.slot > Slot(decided.count) {
      let holders = holders(of: entry)
      guard holders >= governingMembership(of: entry.slot).decisionQuorum else {
        fail(
          .durability,
          "node \(nodes[index].id) applies slot \(entry.slot), "
            + "which is durable on only \(holders) disks"
        )
        return
      }
    }
    let found = execute(entry, on: index)
    trace.mix(entry.slot)
    trace.note(
      at: now,
      "\(nodes[index].id) applies \(entry.slot)@\(entry.ballot)\(entry.payload.isNoop ? " no-op" : "")"
    )
    completeProposal(entry, found: found, on: index)
    takeSnapshotIfDue(on: index)
  }

  func checkSingleLeader(_ ballot: Ballot, of index: Int) {
    let id = nodes[index].id
    statistics.leaders += 1
    if nodes[index].outvotedAt != nil {
      fail(.leadership, "node \(id) became leader although it is outvoted")
    }
    guard leaders.updateValue(id, forKey: ballot) == nil, ballot.node == id else {
      fail(.leadership, "ballot \(ballot) has a second leader, \(id)")
      return
    }
  }

  /// Checks that a message's ballot is the sender's highest promised one when the message is
  /// created. It may be sent later.
  func checkPromise(of message: Message, from index: Int) {
    switch message {
    case .prepare(let ballot, _, _, _), .promise(let ballot, _, _, _, _), .accepted(let ballot, _),
      .heartbeat(let ballot, _, _, _), .heartbeatReply(let ballot, _, _), .quiesce(let ballot, _):
      let highestPromise = nodes[index].disk.highestPromise
      guard ballot < highestPromise else { return }
      fail(
        .promise,
        "node \(nodes[index].id) sends \(describe(message)) after promising \(highestPromise)"
      )
    default: break
    }
  }

  /// Checks that everything a message asserts is durable on the sender's disk.
  func checkDurability(of message: Message, from index: Int) {
    let disk = nodes[index].disk
    func require(_ ballot: Ballot) {
      guard disk.promised < ballot else { return }
      fail(
        .durability,
        "node \(nodes[index].id) sends \(describe(message)) "
          + "with only ballot \(disk.promised) on disk"
      )
    }
    func require(_ through: Slot) {
      guard disk.last < through else { return }
      fail(
        .durability,
        "node \(nodes[index].id) sends \(describe(message)) with only \(disk.last) slots on disk"
      )
    }
    switch message {
    case .prepare(let ballot, _, _, _): require(ballot)
    case .promise(let ballot, _, _, let entries, _):
      require(ballot)
      if let last = entries.last { require(last.slot) }
    case .accepted(let ballot, let through), .heartbeatReply(let ballot, let through, _):
      require(ballot)
      require(through)
    case .accept(let entry): require(entry.ballot)
    case .heartbeat(let ballot, _, _, _), .quiesce(let ballot, _): require(ballot)
    case .learn(let entries):
      for entry in entries where decided[Int(entry.slot) - 1] !== entry.payload {
        fail(
          .agreement,
          "node \(nodes[index].id) sends a different decided value for slot \(entry.slot)")
      }
    case .canvass, .canvassReply, .reject, .fetch, .stand, .readIndex, .readIndexReply, .audit,
      .auditReply:
      break
    }
  }

  /// Whether these nodes are up and have applied all decided slots.
  package func haveConverged(_ indices: [Int]) -> Bool {
    guard let first = indices.first else { return true }
    return indices.allSatisfy {
      nodes[$0].isUp && nodes[$0].applied == nodes[first].applied
        && nodes[$0].applied == Slot(decided.count)
        && (swarm.divergeWeight == 0 || nodes[$0].machine == nodes[first].machine)
    }
  }

  /// Runs the checks that need the whole run.
  package func checkEnd() {
    for a in nodes where a.isUp {
      for b in nodes where b.isUp && b.applied == a.applied && b.machine != a.machine {
        fail(.agreement, "nodes \(a.id) and \(b.id) applied the same slots but their states differ")
      }
    }
    checkHistory()
  }

  /// Checks, once per run, that the clients' history is linearizable.
  func checkHistory() {
    if swarm.divergeWeight > 0 || isHistoryClosed { return }
    isHistoryClosed = true
    if let (key, verdict) = history.check(keys: swarm.keys) {
      if verdict == .violation {
        fail(.linearizability, "the history of key \(key) is not linearizable")
      } else {
        statistics.undecided += 1
      }
    }
  }
}

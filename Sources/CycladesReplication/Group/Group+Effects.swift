import CycladesPaxos
import CycladesTransport

// Carries out the core's effects.

extension Group {
  /// Below this size, in bytes, applying an entry costs less than the system call of an early
  /// write.
  private static let overtakenBytesMin = 1024
  /// The most messages that wait for a log write.
  private static let heldMax = 4096

  func runEffects() {
    // An effect's handler may cause another event, whose effects are appended and run in order.
    if isRunningEffects { return }
    isRunningEffects = true
    defer { isRunningEffects = false }
    var position = 0
    while position < effects.value.count {
      // Moved out, because a copy would retain and release its payload.
      switch exchange(&effects.value[position], with: .readRefused(id: 0)) {
      case .persistPromise(let ballot, let token):
        host.log.append(promise: ballot, group: index, token: token)
      case .persistEntry(let entry, let token): log(entry, token: token)
      case .send(let message, let peer, let after):
        if let after, after > durable {
          // A full disk may hold the log up for days, and Paxos tolerates lost messages.
          if held.count == Self.heldMax { held.removeFirst(Self.heldMax / 2) }
          held.append((after, message, peer))
        } else {
          transmit(message, to: peer)
        }
      case .apply(let entry): apply(entry)
      case .provide(let peer, let from, let through):
        provide(peer, from: from, through: through)
      case .provideSnapshot(let peer):
        if !repair(peer, from: core.compacted) { host.offerSnapshot(index, to: peer) }
      case .stateDiffers(let slot, let isOutvoted):
        if isOutvoted { beginRebuild() }
        host.stateDiffers(index, after: slot, isOutvoted: isOutvoted)
      case .readReady(let id): complete(read: id)
      case .readRefused(let id): redirect(id)
      case .roleChanged(let role, _, _): changed(role)
      case .membershipChanged(let membership, _):
        host.membershipChanged(index, membership)
      }
      position += 1
    }
    if position > 0 { effects.value.removeAll(keepingCapacity: true) }
    recyclePayloads()
  }

  private func provide(_ peer: NodeID, from: Slot, through: Slot) {
    if app != nil, from == 1, appliedSlot > 0 {
      return host.offerFirstSnapshot(index, through: appliedSlot, to: peer)
    }
    if repair(peer, from: from) { return }
    if app == nil, host.offerSnapshot(index, to: peer, insteadOfLogFrom: from) { return }
    provider.provide(peer, from: from, through: through)
  }

  /// Offers a snapshot to a peer that would otherwise replay the slot in which it diverged.
  private func repair(_ peer: NodeID, from: Slot) -> Bool {
    guard let slot = core.divergence(of: peer), from <= slot else { return false }
    return host.offerSnapshot(index, to: peer, covering: slot)
  }

  /// A follower learns from each entry that the previous one is decided. The leader waits for the
  /// new entry's write, and nobody waits for the old one to be applied. So the write starts first,
  /// and the old entry is applied while the disk works.
  func writeBeforeApplying() {
    guard !isRunningEffects, effects.value.count == 2, case .apply(let decided) = effects.value[0],
      case .persistEntry(let entry, let token) = effects.value[1],
      decided.payload.byteCount >= Self.overtakenBytesMin, host.isLastAppend
    else { return }
    effects.value.removeLast()
    log(entry, token: token)
    host.log.flush()
    reactor.submit()
  }

  private func log(_ entry: Entry, token: UInt64) {
    host.log.append(
      entry: frame(of: entry), slot: entry.slot, ballot: entry.ballot, group: index, token: token)
  }

  private func changed(_ role: Role) {
    hasProposedSwitch = false
    if role != .leader {
      // The forwarders will resend these to the next leader.
      for body in incoming.bodies {
        guard let header = RequestHeader(body.span) else { continue }
        host.complete(
          .notLeader(leader: core.leader), to: NodeID(rawValue: header.origin), group: index)
      }
      incoming.removeAll()
      redirectQueries()
    }
    host.leaderChanged(index)
  }

  /// Everything persisted up to `token` is durable.
  func logged(_ token: UInt64) {
    precondition(token >= durable, "durability is reported in order")
    durable = token
    step(.persisted(token: token))
    if held.isEmpty { return }
    var kept = 0
    for position in held.indices {
      if held[position].token <= durable {
        transmit(held[position].message, to: held[position].to)
      } else {
        held[kept] = held[position]
        kept += 1
      }
    }
    held.removeSubrange(kept...)
  }

  /// Appends the accepted but undecided entries to the log again, so that older segments can go.
  func relogUndecided() {
    for entry in core.undecided { log(entry, token: 0) }
  }
}

import CycladesPaxos
import CycladesTransport

// What a leader proposes: requests, changes of members and versions, and empty entries.

extension Group {
  /// How long expired state may remain in a group without writes, in milliseconds.
  private static let expiryDelay: UInt64 = 500
  /// A timer that is due within this many milliseconds gets an alarm. A sweep finds the later ones in time.
  private static let alarmHorizon: UInt64 = 2000

  /// Queues a request to be proposed; false if this node does not lead.
  ///
  /// `frame`, if given, is the body preceded by 128 free bytes that nothing else uses.
  func lead(_ body: ByteSlice, frame: ByteSlice?) -> Bool {
    guard leads else { return false }
    incoming.append(body, frame: frame)
    return true
  }

  /// Proposes the queued requests, unless they are held for a larger batch, and starts to confirm
  /// the queries.
  func iterationEnding(isBatching: Bool, commitWait: CommitWait, now: UInt64) {
    if !isBatching, now >= heldUntil, !incoming.isEmpty || !queries.overdue.isEmpty {
      let wait = commitWait.nanoseconds(hasManyOrigins: incoming.origins.areMany || forking != nil)
      if now < proposedAt + wait, queries.overdue.isEmpty, awaitsCommit {
        host.scheduleIteration(within: wait)
      } else {
        proposedAt = now
        wake()
        propose()
      }
    }
    confirmQueries()
  }

  /// Whether an entry is in flight, and the queued requests are too small to be worth another.
  private var awaitsCommit: Bool {
    withCore { $0.last > $0.commit } && incoming.isSmall
  }

  private func propose() {
    if isBelowFloor, leads {
      proposeSwitch()
      guard hasProposedSwitch else { return }
    }
    while !incoming.isEmpty && core.canPropose {
      let isLatest = app != nil && host.allRunCurrentRelease
      let extra = isLatest ? ApplyContext.latestAppRules : bounded?.stateBytesMax ?? 0
      guard let payload = incoming.nextPayload(time: time, extra: extra) else { return }
      guard core.propose(payload, into: &effects.value) != nil else {
        preconditionFailure("a core that can propose refused to")
      }
      runEffects()
    }
    if let overdue = queries.overdue.last, logTime < overdue.until, core.canPropose,
      core.last == core.commit
    {
      // No entry in flight would advance log time, so an empty one has to.
      proposeEmpty()
    }
  }

  /// Proposes the command that raises the machine to a version that is served, once that is possible.
  func proposeSwitch() {
    guard !hasProposedSwitch, core.canPropose, let machine = machine as? any VersionedMachine,
      let version = host.switchTarget(of: self)
    else { return }
    // First, because the entry may be applied at once.
    hasProposedSwitch = true
    if !propose(own: machine.switchCommand(to: version)) { hasProposedSwitch = false }
  }

  /// Proposes a command of the leader itself; false if that is not possible now.
  func propose(own command: [UInt8]) -> Bool {
    wake()
    guard core.canPropose,
      let payload = incoming.payload(ofOwn: command, session: max(1, reactor.random()), time: time)
    else { return false }
    _ = core.propose(payload, into: &effects.value)
    runEffects()
    return true
  }

  private func proposeEmpty(extra: UInt64 = 0) {
    let payload = EntryPayload.empty(
      time: max(time, queries.overdue.last?.until ?? 0), extra: extra,
      cluster: cluster, pool: reactor.pool)
    _ = core.propose(payload, into: &effects.value)
    runEffects()
  }

  /// Proposes a membership change.
  func propose(members: [Member]) throws(PaxosError) {
    wake()
    _ = try core.propose(membership: members, into: &effects.value)
    runEffects()
  }

  /// Proposes a `VersionEntry`; false if that is not possible now.
  func propose(appVersion: Int) -> Bool {
    wake()
    guard core.canPropose else { return false }
    proposeEmpty(extra: VersionEntry.extra(appVersion))
    return true
  }

  /// Adds empty entries while expired keys wait to be removed, however busy the group is; false if
  /// none do.
  func drainExpired() -> Bool {
    let hasBacklog = expiring?.hasExpiryBacklog ?? false
    let count = expiry.entriesDue(hasBacklog: hasBacklog, commit: core.commit, last: core.last)
    for _ in 0..<count where core.canPropose { proposeEmpty() }
    return hasBacklog
  }

  /// Advances log time with an empty entry if something in the machine expired a while ago; false
  /// if nothing did.
  ///
  /// State expires only as entries are applied, a bounded amount with each. Without writes, or when
  /// much expires between few entries, empty entries have to do it.
  @discardableResult
  func expireIfDue() -> Bool {
    guard leads, let deadline = machine.nextDeadline, !isHeld else { return false }
    let time = time
    if let timer = app?.nextTimerDeadline, timer > logTime + 1 {
      if timer <= time {
        advanceLog()
        return true
      }
      setAlarm(for: timer, at: time)
    }
    // Whatever the last entry left over is due one millisecond after it.
    guard deadline <= logTime + 1 ? logTime < time : deadline + Self.expiryDelay <= time else {
      return false
    }
    advanceLog()
    return true
  }

  /// A quiet group gets no ticks, and the sweep would be up to half a second late.
  private func setAlarm(for deadline: UInt64, at time: UInt64) {
    guard deadline - time <= Self.alarmHorizon, deadline < alarm?.deadline ?? .max else { return }
    if let later = alarm?.timer { reactor.cancel(later) }
    let timer = reactor.schedule(after: .milliseconds(deadline - time)) { [weak self] in
      guard let self else { return }
      alarm = nil
      if !isLeaving, host.hasProvider(provider, of: index) { expireIfDue() }
    }
    alarm = (deadline, timer)
  }

  /// Adds an empty entry if this node leads and the group is idle.
  func advanceLog() {
    guard leads else { return }
    wake()
    if core.canPropose, core.last == core.commit { proposeEmpty() }
  }
}

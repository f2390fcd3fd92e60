package import CycladesStateMachine

/// Runs a `ReplicatedState` as a `StateMachine`.
///
/// A machine *halts* when it cannot follow the other replicas: it sets `failure` and changes no
/// more. Its host must stop before it sends that entry's replies or digest, and take no snapshot.
package final class TypedMachine<State: ReplicatedState>: StateMachine {
  // Every command uses the unchecked properties, and the checks took longer than its codec. No access
  // can overlap another, because an app's code cannot reach its machine.
  @safe @exclusivity(unchecked) package private(set) var state: State
  @safe @exclusivity(unchecked) package private(set) var failure: ReplicationError?
  /// The app version that the log has reached.
  @safe @exclusivity(unchecked) package private(set) var appVersion: Int
  /// The highest app version that this release runs.
  package var releaseVersion = State.appVersion
  /// The size of the state when it was last encoded or decoded, or a lower bound of it.
  package private(set) var encodedByteCount = 0
  /// Whether `restore` only collects a snapshot, which `finishRestoring` then decodes.
  package var defersDecoding = false
  /// Answers the queries that have bytes.
  package var answer: ((TypedMachine, RawSpan, ApplyContext, inout Reply) -> Void)?

  package let effects: Effects
  package let runsAppCode = !(State.self is any BuiltInState.Type)

  private let coder: CommandCoder<State>
  private let stateCodec = State.stateCodec
  private let runner: CommandRunner<State>
  /// Stands in for a state that was given up.
  private let initial: State
  private let skipped: Set<CommandPosition>
  private let link: ReplicaLink<State>?
  private let cursor: ApplyCursor
  private let warn: (String) -> Void
  /// While a digest is pending, this has only a lower bound of the interval.
  @safe @exclusivity(unchecked) private var history = StateHistory()
  private var pending: PendingDigest<State>?
  private var stuckDeadline = StuckDeadline()
  /// The position that another command of the same entry would have.
  @safe @exclusivity(unchecked) private var next = CommandPosition(group: 0, slot: 0, index: 0)
  private var incoming: (header: SnapshotHeader, bytes: [UInt8])?

  /// - Parameters:
  ///   - state: The state before the first command.
  ///   - appVersion: The version before the first command.
  ///   - skipped: Commands to refuse; the same on every replica.
  ///   - link: Receives changes.
  ///   - cursor: Names the command while `apply` runs.
  ///   - warn: Logs a mistake of the app.
  package init(
    _ state: State, appVersion: Int = State.appVersion,
    runner: CommandRunner<State> = CommandRunner(),
    skipping skipped: Set<CommandPosition> = [], link: ReplicaLink<State>? = nil,
    cursor: ApplyCursor? = nil, warn: @escaping (String) -> Void = { _ in }
  ) {
    (self.state, initial) = (state, state)
    self.runner = runner
    self.appVersion = appVersion
    self.warn = warn
    self.skipped = skipped
    self.link = link
    self.cursor = cursor ?? ApplyCursor()
    coder = CommandCoder()
    effects = Effects(retentionBytes: State.eventRetentionBytes) { [coder] value, context in
      guard let command = value as? State.Command else {
        throw StateCodingError("\(type(of: value)) is not \(State.Command.self)")
      }
      return try coder.withBytes(of: command, checksDoubts: context.refusesLossyValues) {
        [UInt8](copying: $0)
      }
    }
    if let link { effects.onEvent = { link.events.eventsChanged() } }
  }

  /// How many commands and expiries made the state; equal on all replicas at the same slot.
  package var changeCount: UInt64 { history.version }

  /// Whether a snapshot has begun to arrive and is not complete.
  package var isRestoring: Bool { incoming != nil }

  // MARK: Commands

  package func apply(_ bytes: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    let position = CommandPosition(
      group: context.group, slot: context.slot, index: context.slot == next.slot ? next.index : 0)
    next = CommandPosition(group: position.group, slot: position.slot, index: position.index &+ 1)
    apply(bytes, at: position, context, &reply)
  }

  @inline(__always) private func apply(
    _ bytes: RawSpan, at position: CommandPosition, _ context: ApplyContext, _ reply: inout Reply
  ) {
    guard failure == nil else { return reply.append(ReplyStatus.halted.rawValue) }
    guard skipped.isEmpty || !skipped.contains(position) else {
      return reply.append(ReplyStatus.skipped.rawValue)
    }
    cursor.position = position
    defer { cursor.position = nil }
    var context = context
    context.appVersion = appVersion
    effects.beginRecording()
    defer { effects.endRecording() }
    do {
      if effects.blockage == nil, !ExtendedCommand.begins(bytes) {
        try runner.run(coder, &state, bytes, context, &reply)
      } else {
        try effects.apply(bytes, context, &reply) {
          try runner.run(coder, &state, $0, context, &$1)
        }
      }
    } catch {
      return reply.append(refuse(position, StateCodingError(error)).rawValue)
    }
    if effects.failure != nil { return haltForEffect(at: position) }
    changed()
  }

  @inline(never) private func haltForEffect(at position: CommandPosition) {
    halt(
      ReplicationError(
        .badConfiguration,
        "in the command at \(position), \(effects.failure!). This replica has stopped, and its "
          + "data is intact: correct \(State.self).apply, or list the position in skippedCommands"))
  }

  /// Handles a command that does not decode.
  @inline(never) private func refuse(_ position: CommandPosition, _ error: StateCodingError)
    -> ReplyStatus
  {
    if error.isMalformed { return .malformed }
    // Its proposer decoded it, so replicas of that release apply it, and refusing would diverge.
    failure = ReplicationError(
      .incompatibleVersion,
      "cannot decode the command at \(position) as \(State.Command.self): \(error). Another "
        + "release of the app logged it and may have applied it. This replica has stopped before "
        + "it, and its data is intact: start it with a release that decodes the command (not "
        + "done here, unknown on other replicas)")
    return .halted
  }

  package var nextDeadline: UInt64? {
    let own = state.nextDeadline.map { max($0, stuckDeadline.pausedUntil) }
    return effects.nextDeadline.map { min($0, own ?? .max) } ?? own
  }

  package var nextTimerDeadline: UInt64? { effects.nextDeadline }

  package func advance(to time: UInt64) {
    expire(at: time)
    effects.expireKeys(at: time)
    forEachTimer(dueAt: time) { _ = fire($0, at: time) }
  }

  /// Lets time pass without a log, with a step at each timer.
  package func advance(from start: UInt64, by milliseconds: UInt64) {
    while failure == nil, let deadline = effects.nextDeadline, deadline <= start + milliseconds {
      advance(to: max(start, deadline))
    }
    advance(to: start + milliseconds)
  }

  /// Removes the timers that fire with one log entry.
  package func forEachTimer(dueAt time: UInt64, _ body: (ScheduledCommand) -> Void) {
    for _ in 0..<Effects.duePerEntryMax {
      guard failure == nil, let timer = effects.popTimer(dueAt: time) else { return }
      body(timer)
    }
  }

  /// Applies the command of a timer, and returns the reply.
  package func fire(_ timer: ScheduledCommand, at time: UInt64) -> [UInt8] {
    let context = ApplyContext(group: timer.position.group, slot: timer.position.slot, time: time)
    var reply = Reply()
    apply(timer.command.rawSpan, at: timer.position, context, &reply)
    return reply.bytes
  }

  /// Lets the state remove what has expired.
  package func expire(at time: UInt64) {
    guard let deadline = state.nextDeadline, deadline <= time, failure == nil else { return }
    state.advance(to: time)
    if stuckDeadline.noteAdvance(to: time, before: deadline, after: state.nextDeadline) {
      warn(
        "\(State.self).advance(to:) keeps leaving nextDeadline in the past, so time now advances "
          + "only once a second without commands; move it beyond the given time, or to nil")
    }
    changed()
  }

  package func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    if query.byte(at: 0) == EventQuery.kind {
      if failure == nil { EventQuery.answer(query, from: effects.events, to: &reply) }
    } else if !query.isEmpty {
      answer?(self, query, context, &reply)
    }
  }

  // MARK: Digests

  @inline(__always) private func changed() {
    link?.stateChanged()
    if history.advance() { digestIfDue() }
  }

  @inline(never) private func digestIfDue() {
    if let pending {
      // The size of that copy decides whether this is a point, and a lower bound mostly rules it out.
      history.record(digest: 0, byteCount: pending.byteCountMin)
      if history.isAtPoint { pending.measure() }
      history.record(digest: 0, byteCount: pending.byteCountMin)
    }
    if history.isAtPoint { digestState() }
  }

  private func digestState() {
    pending = nil
    let limit = stateCodec.isIncremental ? StateHistory.smallBytesMax : .max
    do {
      guard try withEncodedState(atMost: limit, { history.record($0) }) == nil else { return }
      pending = PendingDigest(state, byteCountMin: limit + 1)
      history.record(digest: 0, byteCount: limit + 1)
    } catch {
      failure = error
    }
  }

  /// Takes over the pending digest, and blocks until it is computed.
  private func settleDigest() {
    switch pending.take()?.outcome {
    case .success(let known): history.record(digest: known.digest, byteCount: known.byteCount)
    case .failure(let error): halt(.unusableState(State.self, error))
    case nil: break
    }
  }

  package var stateDigest: UInt64? {
    if pending != nil { settleDigest() }
    return history.digest ^ effects.digest
  }

  package var pendingDigest: (any DetachedDigest)? {
    if pending?.isFinished == true { settleDigest() }
    return pending
  }

  package var needsMeasurement: Bool { history.changesToNextPoint <= StateHistory.smallBytesMax }

  package var promptDigest: UInt64 {
    (history.interval <= StateHistory.smallBytesMax ? history.digest : 0) ^ effects.digest
  }

  // MARK: Encoding

  private func withEncodedState<Value>(atMost limit: Int, _ body: (RawSpan) -> Value)
    throws(ReplicationError) -> Value?
  {
    do {
      let value = try stateCodec.withBytes(of: state, atMost: limit) { bytes in
        encodedByteCount = bytes.byteCount
        return body(bytes)
      }
      if value == nil { encodedByteCount = max(encodedByteCount, limit + 1) }
      return value
    } catch {
      throw .unusableState(State.self, error)
    }
  }

  package func encodedState(atMost limit: Int) throws(ReplicationError) -> [UInt8]? {
    try withEncodedState(atMost: limit) { [UInt8](copying: $0) }
  }

  package func isLarge() -> Bool {
    let limit = StateHistory.smallBytesMax
    if encodedByteCount <= limit, stateCodec.isIncremental {
      try? withEncodedState(atMost: limit) { _ in }
    }
    return encodedByteCount > limit
  }

  // MARK: Releases

  /// Continues at a version that the log has set.
  package func begin(appVersion version: Int) {
    guard failure == nil else { return }
    guard version <= releaseVersion else {
      return halt(
        ReplicationError(
          .incompatibleVersion,
          "\(tooOld(for: version)). This replica has stopped, and its data is intact: start "
            + "it with a later release (not done here, unknown on other replicas)"))
    }
    appVersion = version
    // The last digest may be that of another release's encoding.
    effects.digest = 0
    digestState()
  }

  private func tooOld(for version: Int) -> String {
    let setting = runsAppCode ? "`\(State.self).appVersion`" : "this node's `appVersion`"
    return "the group is at app version \(version), but \(setting) is \(releaseVersion)"
  }

  package func halt(_ error: ReplicationError) { failure = failure ?? error }

  package func replaceState(with encoded: [UInt8]) throws {
    state = try stateCodec.decode(encoded)
    encodedByteCount = encoded.count
  }

  /// Changes the state outside the log, for the first snapshot of a new history.
  package func amend(_ change: (inout State) throws -> Void) rethrows {
    effects.beginRecording()
    defer { effects.endRecording() }
    try change(&state)
  }

  // MARK: Copies

  /// All that a machine replicates, for another machine on any thread.
  package struct Copy: Sendable {
    package var state: State
    fileprivate let effects: Effects.Stored?
    fileprivate let history: StateHistory
    fileprivate let pending: PendingDigest<State>?
    fileprivate let appVersion, encodedByteCount: Int
  }

  package var copy: Copy {
    Copy(
      state: state, effects: effects.stored, history: history, pending: pending,
      appVersion: appVersion, encodedByteCount: encodedByteCount)
  }

  /// Has a new machine continue from a copy.
  package func restore(_ copy: Copy) {
    state = copy.state
    if let stored = copy.effects { effects.restore(stored) }
    history = copy.history
    pending = copy.pending
    appVersion = copy.appVersion
    encodedByteCount = copy.encodedByteCount
  }

  // MARK: Snapshots

  package func snapshot() -> any SnapshotSource {
    // It would cover commands that were not applied, and the host would then drop them.
    if let failure { fatalError("\(failure)") }
    return TypedSnapshot(.state(state), effects.stored, history, pending, appVersion: appVersion)
  }

  /// A snapshot that is known to restore. An app's machine continues with the restored state, so that
  /// memory never holds both, and halts if there is none.
  package func checkedSnapshot() throws(ReplicationError) -> any SnapshotSource {
    settleDigest()
    if let failure { throw failure }
    guard runsAppCode else { return snapshot() }
    var bytes: [UInt8] = []
    do {
      let hasDoubts = try stateCodec.stream(state) {
        bytes.reserveCapacity($0)
      } to: {
        bytes.append(copying: $0)
      }
      if hasDoubts { try stateCodec.checkDoubts(in: state) }
      state = initial
      state = try stateCodec.decodeFresh(bytes.rawSpan)
      encodedByteCount = bytes.count
    } catch {
      halt(.unusableState(State.self, StateCodingError(error)))
    }
    if let failure { throw failure }
    return TypedSnapshot<State>(
      .encoded(bytes), effects.stored, history, nil, appVersion: appVersion)
  }

  package func restore(_ part: RawSpan) throws {
    if incoming == nil {
      let header = try SnapshotHeader(part)
      guard header.appVersion <= releaseVersion else {
        throw StateCodingError(tooOld(for: header.appVersion))
      }
      incoming = (header, [])
      incoming?.bytes.reserveCapacity(Int(min(header.totalByteCount, 1 << 32)))
    } else {
      incoming?.bytes.append(copying: part)
    }
    if !defersDecoding, let (header, bytes) = incoming, bytes.count >= header.totalByteCount {
      try finishRestoring()
    }
  }

  package func finishRestoring() throws {
    guard let (header, bytes) = incoming, bytes.count == header.totalByteCount else {
      throw StateCodingError("it does not have the size that its header says")
    }
    let (all, end) = (bytes.rawSpan, Int(header.byteCount))
    state = try stateCodec.decode(all.extracting(first: end))
    encodedByteCount = end
    if end < all.byteCount { try effects.restore(all.extracting(droppingFirst: end)) }
    if runsAppCode { try checkTimers() }
    appVersion = header.appVersion
    history = header.history
    incoming = nil
  }

  /// A timer that does not decode would stop every replica when it fires, perhaps days after the
  /// upgrade, when the previous release is already refused.
  private func checkTimers() throws(StateCodingError) {
    for (name, timer) in effects.pendingTimers where !skipped.contains(timer.position) {
      do { _ = try coder.command(from: timer.command) } catch {
        throw StateCodingError(
          "the pending timer \"\(name)\" at \(timer.position) does not decode as "
            + "\(State.Command.self): \(error). Keep its command until it has fired or is cancelled"
        )
      }
    }
  }

  /// The host calls this once another machine has taken this one's place.
  package func dismantle() -> Bool {
    link?.stateChanged()
    effects.onEvent?()
    return false
  }

  package func detachState() -> any Sendable {
    (exchange(&state, with: initial), pending.take(), incoming.take()?.bytes)
  }
}

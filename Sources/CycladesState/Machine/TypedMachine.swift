package import CycladesStateMachine

/// Runs a `ReplicatedState` as a `StateMachine`.
///
/// A machine *halts* when it cannot follow the other replicas: it sets `failure` and changes no
/// more. Its host must stop before it sends that entry's replies or digest, and take no snapshot.
package final class TypedMachine<State: ReplicatedState>: StateMachine {
  package private(set) var state: State
  package private(set) var failure: ReplicationError?
  /// The app version that the log has reached.
  package private(set) var appVersion: Int
  /// The size of the state when it was last encoded or decoded.
  package private(set) var encodedByteCount = 0

  private let coder = CommandCoder<State>()
  private let skipped: Set<CommandPosition>
  private let link: ReplicaLink<State>?
  private let cursor: ApplyCursor
  private let warn: (String) -> Void
  private var history = StateHistory()
  private var stuckDeadline = StuckDeadline()
  /// The position that another command of the same entry would have.
  private var next = CommandPosition(group: 0, slot: 0, index: 0)
  private var incoming: (header: SnapshotHeader, bytes: Reply)?

  /// - Parameters:
  ///   - state: The state before the first command.
  ///   - appVersion: The version before the first command.
  ///   - skipped: Commands to refuse; the same on every replica.
  ///   - link: Receives changes and supplies the closures of reads.
  ///   - cursor: Names the command while `apply` runs.
  ///   - warn: Logs a mistake of the app.
  package init(
    _ state: State, appVersion: Int = State.appVersion,
    skipping skipped: Set<CommandPosition> = [], link: ReplicaLink<State>? = nil,
    cursor: ApplyCursor? = nil, warn: @escaping (String) -> Void = { _ in }
  ) {
    self.state = state
    self.appVersion = appVersion
    self.warn = warn
    self.skipped = skipped
    self.link = link
    self.cursor = cursor ?? ApplyCursor()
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
    guard failure == nil else { return reply.append(ReplyStatus.halted.rawValue) }
    guard skipped.isEmpty || !skipped.contains(position) else {
      return reply.append(ReplyStatus.skipped.rawValue)
    }
    cursor.position = position
    defer { cursor.position = nil }
    let command: State.Command
    do {
      command = try coder.command(from: bytes)
    } catch {
      return reply.append(refuse(position, error).rawValue)
    }
    var context = context
    context.appVersion = appVersion
    do {
      coder.append(output: try state.apply(command, context), to: &reply)
    } catch {
      coder.append(failure: error, to: &reply)
    }
    changed()
  }

  /// Handles a command that does not decode.
  private func refuse(_ position: CommandPosition, _ error: StateCodingError) -> ReplyStatus {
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

  private func changed() {
    link?.stateChanged()
    if history.advance() { digestState() }
  }

  private func digestState() {
    do {
      try State.stateCodec.write(state) {
        history.record($0)
        encodedByteCount = $0.byteCount
      }
    } catch {
      failure = .unusableState(State.self, StateCodingError(error))
    }
  }

  package var nextDeadline: UInt64? {
    state.nextDeadline.map { max($0, stuckDeadline.pausedUntil) }
  }

  package func advance(to time: UInt64) {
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
    if failure == nil { link?.answer(query, from: self) }
  }

  // MARK: Releases

  /// Continues at a version that the log has set.
  package func begin(appVersion version: Int) {
    guard failure == nil else { return }
    guard version <= State.appVersion else {
      return halt(
        ReplicationError(
          .incompatibleVersion,
          "\(Self.tooOld(for: version)). This replica has stopped, and its data is intact: start "
            + "it with a later release (not done here, unknown on other replicas)"))
    }
    appVersion = version
    // The last digest may be that of another release's encoding.
    digestState()
  }

  private static func tooOld(for version: Int) -> String {
    "the group is at app version \(version), but `\(State.self).appVersion` is \(State.appVersion)"
  }

  package func halt(_ error: ReplicationError) { failure = failure ?? error }

  package func encodedState() throws(ReplicationError) -> [UInt8] {
    do {
      let bytes = try State.stateCodec.encode(state)
      encodedByteCount = bytes.count
      return bytes
    } catch {
      throw .unusableState(State.self, error)
    }
  }

  package func replaceState(with encoded: [UInt8]) throws {
    state = try State.stateCodec.decode(encoded)
    encodedByteCount = encoded.count
  }

  // MARK: Snapshots

  package var stateDigest: UInt64? { history.digest }

  package func snapshot() -> any SnapshotSource {
    // It would cover commands that were not applied, and the host would then drop them.
    if let failure { fatalError("\(failure)") }
    return TypedSnapshot(state, history, appVersion: appVersion)
  }

  /// A snapshot that is known to restore.
  package func checkedSnapshot() throws(ReplicationError) -> any SnapshotSource {
    if let failure { throw failure }
    let bytes = try encodedState()
    do { _ = try State.stateCodec.decode(bytes) } catch { throw .unusableState(State.self, error) }
    return TypedSnapshot<State>(encoded: bytes, history, appVersion: appVersion)
  }

  package func restore(_ part: RawSpan) throws {
    if incoming == nil {
      let header = try SnapshotHeader(part)
      guard header.appVersion <= State.appVersion else {
        throw StateCodingError(Self.tooOld(for: header.appVersion))
      }
      incoming = (header, Reply())
    } else {
      incoming?.bytes.append(part)
    }
    guard let (header, bytes) = incoming, bytes.byteCount >= header.byteCount else { return }
    guard bytes.byteCount == header.byteCount else {
      throw StateCodingError("it is longer than its header says")
    }
    try replaceState(with: bytes.bytes)
    appVersion = header.appVersion
    history = header.history
    incoming = nil
  }

  /// The host calls this once another machine has taken this one's place.
  package func dismantle() -> Bool {
    link?.stateChanged()
    return false
  }
}

import CycladesPaxos
import CycladesTransport
import Logging

/// Applies the entries of an app's groups, so that no release of the app changes their history.
///
/// - Logs begin with the stored `InitialState`.
/// - The result of each entry goes into the `ResultLog`. An entry that gives another one when it is
///   applied again halts the machine. A built-in state needs none: its `apply` runs no app code.
/// - A release that declares a higher version than its group has may encode replies and states
///   differently. Its digests are `incomparable` until a `VersionEntry` restarts them everywhere.
final class AppHistory {
  private struct Report {
    var request: RequestHeader
    var verdict: SessionTable.Verdict
  }

  let settings: AppSettings
  /// The groups that may have a pending digest.
  var digesting: Set<Int> = []
  private let directory: String
  private let reactor: Reactor
  private let logger: Logger
  private let results: ResultLog
  private let recordsResults: Bool
  private var initial: InitialState
  private var schedule: StateDigestSchedule
  /// The verdicts of the entry that is being applied, kept for their capacity.
  private var verdicts: [Report] = []

  /// The reply chain of a replica that takes no part in audits. Snapshots pass it on.
  static let incomparable = UInt64.max

  /// - Parameters:
  ///   - machine: A new machine of this release.
  ///   - covered: By group, the slot up to which nothing is replayed.
  init(
    _ settings: AppSettings, machine: any AppMachine, folder: DataFolder, isFolderNew: Bool,
    covered: [Slot], reactor: Reactor, logger: Logger
  ) throws(ReplicationError) {
    self.settings = settings
    self.reactor = reactor
    self.logger = logger
    directory = folder.path
    schedule = StateDigestSchedule(groupCount: settings.groupCount)
    recordsResults = machine.runsAppCode
    initial = try InitialState(
      machine.encodedState(atMost: .max) ?? [], in: folder, isFolderNew: isFolderNew, logger: logger
    )
    results = try ResultLog(in: folder, after: covered, logger: logger)
  }

  /// Gives the machine of a group without a snapshot the state that its log begins with.
  func prepare(_ machine: any StateMachine, hasEntries: Bool) throws(ReplicationError) {
    guard let app = machine as? any AppMachine else { return }
    do {
      try initial.restore(into: app)
    } catch {
      // A replica that joins gets a snapshot, so it does not need that state.
      if hasEntries { throw error }
    }
  }

  /// The `extra` of a leader's no-op, with which a new group begins at this release's version.
  var foundingExtra: UInt64? { settings.version > 1 ? VersionEntry.extra(settings.version) : nil }

  /// Begins to write to the folder, once its logs have been replayed.
  func start() throws(ReplicationError) {
    try initial.store(logger: logger)
    results.start()
  }

  func stop() { results.stop() }

  /// Whether this replica has applied an entry in a slot before, which proves it decided.
  func hasApplied(_ payload: EntryPayload, group: Int, slot: Slot) -> Bool {
    results[group, slot]?.entry == Self.identity(of: payload)
  }

  /// Forgets the results of a state that was dropped, or replaced by the snapshot of a slot.
  func forget(_ group: Int, after slot: Slot = 0) {
    schedule.cancel(group)
    results.forget(group, after: slot)
  }

  /// Digests the state of an idle group, and compacts the results.
  func tick(
    now: UInt64, isDiskShort: Bool, machine: (Int) -> (any AppMachine)?, covered: (Int) -> Slot
  ) {
    if let (group, slot) = schedule.nextIdle(now: now), let app = machine(group),
      var result = results[group, slot]
    {
      digestState(of: app, into: &result)
      schedule.charge(Int(result.stateByteCount), now: now)
      results.record(result, group: group)
    }
    results.compact(now: now, covered: covered)
    results.noteSpace(isShort: isDiskShort)
  }

  // MARK: Applying

  /// Does what `Applier` does for an entry. Verdicts are reported once the result is recorded, and
  /// not at all if the machine halts.
  ///
  /// - Parameter app: The same object as `machine`.
  func apply(
    _ payload: EntryPayload, group: Int, slot: Slot, _ app: any AppMachine,
    _ machine: inout any StateMachine, _ logTime: inout UInt64, _ sessions: inout SessionTable,
    _ chain: inout UInt64, _ reply: inout Reply,
    report: (RequestHeader, SessionTable.Verdict) -> Void
  ) {
    var verdicts: [Report] = []
    swap(&verdicts, &self.verdicts)
    defer {
      verdicts.removeAll(keepingCapacity: true)
      swap(&verdicts, &self.verdicts)
    }
    let (changeCount, wasComparable) = (app.changeCount, chain != Self.incomparable)
    var result = EntryResult(slot: slot, entry: Self.identity(of: payload), replies: 0)
    let context = Applier.advance(&machine, &logTime, payload, group: UInt32(group), slot: slot)
    Applier.apply(payload, context, &machine, nil, &sessions, &chain, &reply) { request, verdict in
      if recordsResults, case .replay(let replies) = verdict {
        result.replies = WireHeader.checksum(ofBody: replies.rawSpan, cluster: result.replies).low
      }
      verdicts.append(Report(request: request, verdict: verdict))
    }
    let changes = Int(app.changeCount &- changeCount)
    let hasChanged = changes > 0
    if recordsResults, hasChanged { result.replies ^= app.promptDigest }
    if !wasComparable || hasChanged && settings.version > app.appVersion {
      chain = Self.incomparable
    }
    if let version = VersionEntry.version(in: payload, slot: slot), version >= app.appVersion {
      app.begin(appVersion: version)
      // A release that is still ahead may have digested the state in another encoding.
      chain = settings.version > version ? Self.incomparable : 0
    }
    if app.pendingDigest != nil { digesting.insert(group) }
    if recordsResults, app.failure == nil { check(result, of: app, group: group, changes: changes) }
    guard app.failure == nil else { return }
    for held in verdicts { report(held.request, held.verdict) }
  }

  /// Compares a result with the recorded one, or records it.
  private func check(_ found: EntryResult, of app: any AppMachine, group: Int, changes: Int) {
    var result = found
    let isRepeated = results[group, result.slot].map { known in
      guard known.entry == result.entry else { return false }
      if known.state != 0 { digestState(of: app, into: &result) }
      if result != known { refuse(result, recorded: known, of: app, group: group) }
      return result == known
    }
    if app.failure != nil { return }
    if isRepeated == true, result.state != 0 { return schedule.cancel(group) }
    if isRepeated == false { results.forget(group, after: result.slot - 1) }
    let now = reactor.now.nanoseconds
    // A simulation has one release, and encoding would take much of its time.
    if changes > 0, !reactor.isSimulated,
      schedule.noteChange(
        in: group, slot: result.slot, commandCount: changes, byteCount: app.encodedByteCount,
        now: now)
    {
      digestState(of: app, into: &result)
      schedule.charge(Int(result.stateByteCount), now: now)
    }
    results.record(result, group: group)
  }

  private func refuse(
    _ result: EntryResult, recorded: EntryResult, of app: any AppMachine, group: Int
  ) {
    let position = "\(group):\(result.slot)"
    if settings.acceptsChangedResults {
      return logger.warning(
        "the replay differs from what was acknowledged; continuing as acceptsChangedResults says",
        metadata: ["position": "\(position)"])
    }
    let subject = result.replies == recorded.replies ? "another state" : "other results"
    app.halt(
      ReplicationError(
        .incompatibleVersion,
        "\(directory): replaying the log up to \(position) (group:slot) gives \(subject) than "
          + "this replica acknowledged, so apply or an encoding has changed, or is not "
          + "deterministic. Start the previous release and end it with stop(), which leaves "
          + "nothing to replay, or set acceptsChangedResults to rewrite the history (not done: "
          + "the data is intact)"))
  }

  /// A state that does not encode, or has grown too large, gets no digest.
  private func digestState(of app: any AppMachine, into result: inout EntryResult) {
    guard let bytes = try? app.encodedState(atMost: StateDigestSchedule.idleBytesMax) else {
      return
    }
    result.state = WireHeader.checksum(ofBody: bytes.rawSpan, cluster: 0).low | 1
    result.stateByteCount = UInt32(clamping: bytes.count)
  }

  private static func identity(of payload: EntryPayload) -> UInt64 {
    payload.checksum.low ^ payload.time &* 0x9E37_79B9_7F4A_7C15 ^ payload.extra
  }
}

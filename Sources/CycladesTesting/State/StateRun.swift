import CycladesReplication
import CycladesState
import CycladesTransport

/// What one seed did.
struct RunRecord<State: ReplicatedState>: Sendable {
  let seed: UInt64
  /// The second of the real clock in which the run ended.
  var endedAt = 0
  var finding: Finding?
  var statistics = StateStatistics()
  var traceHash: UInt64 = 0
  /// The steps and their virtual times. A step that passed the model's checks has its transition.
  var timeline:
    [(time: Duration, step: StateFailure<State.Command>.Step, transition: Transition<State>?)] = []
  /// Whether the generator gave different commands for one seed and equal states.
  var isGeneratorUnstable = false

  /// A copy that holds no states.
  var withoutTransitions: RunRecord {
    var copy = self
    copy.timeline = timeline.map { ($0.time, $0.step, nil) }
    return copy
  }
}

/// One seed: performs a plan on a cluster, and compares every step of every replica with the model.
///
/// The first replica to apply a log entry adds it to the *history*, and the model performs it then.
/// All others, and the same replica after a restart, must repeat that history.
final class StateRun<State: ReplicatedState>: ReplicaHostDelegate {
  typealias Step = StateFailure<State.Command>.Step

  /// Identifies an entry of the history.
  enum Cause: Equatable {
    case proposal(Int, slot: UInt64)
    case expiry(UInt64)
    case timer([UInt8], UInt64)
  }

  private struct Proposal {
    /// `nil` for padding, which only fills the log.
    let command: State.Command?
    let node: Int
    var outcome: Outcome?
    var position: Int?
  }

  private let check: StateCheck<State>
  private let copies: Int
  private let cluster: ReplicaCluster
  private let notice: TrapNotice
  private let coder = CommandCoder<State>()
  private let start: Instant
  private var model: StateModel<State>?
  private var record: RunRecord<State>
  private var proposals: [Proposal] = []
  private var pendingCount = 0
  private var history: [(cause: Cause, transition: Transition<State>, reply: [UInt8]?)] = []
  /// The length of the history up to its last proposal. Expiries may go on for ever.
  private var proposedLength = 0
  private var partitioned: Int?
  private var clockOffset = Duration.zero

  /// How long a healthy cluster may take for anything, in virtual time.
  private static var timeout: Duration { .seconds(30) }

  init(_ check: StateCheck<State>, seed: UInt64, copies: Int, folder: String, notice: TrapNotice) {
    self.check = check
    self.copies = copies
    self.notice = notice
    cluster = ReplicaCluster(seed: seed, folder: folder)
    start = cluster.world.now
    record = RunRecord(seed: seed)
  }

  var hasFailed: Bool { cluster.failure != nil }

  func perform(_ actions: [RunPlan.Action]) -> RunRecord<State> {
    do {
      model = try StateModel(check.initial, copies: copies, invariant: check.invariant)
      for node in ReplicaCluster.nodes { boot(node) }
    } catch {
      fail(error)
    }
    for action in actions + [.heal, .restart, .settle] where !hasFailed { perform(action) }
    if let message = cluster.failure { fail(message) }
    record.statistics.seeds = 1
    (record.statistics.snapshots, record.statistics.transfers) = cluster.snapshots
    record.traceHash = cluster.world.digest
    record.endedAt = RealClock.second
    let record = record
    for node in ReplicaCluster.nodes { cluster.crash(node, isSilent: false) }
    return record
  }

  private func perform(_ action: RunPlan.Action) {
    switch action {
    case .propose(let seed, let node, let pause):
      propose(seed, near: node)
      cluster.run(for: pause) { false }
    case .crash(let victim, let isSilent):
      let node = victim ?? cluster.leader ?? 1
      if cluster[node] == nil { return }
      note(.crash(node: node))
      record.statistics.crashes += 1
      cluster.crash(node, isSilent: isSilent)
      for index in proposals.indices where proposals[index].node == node { end(index, .unknown) }
    case .restart:
      for node in ReplicaCluster.nodes where cluster[node] == nil && !hasFailed {
        note(.restart(node: node))
        record.statistics.restarts += 1
        boot(node)
      }
    case .partition(let victim):
      let node = partitioned ?? victim ?? cluster.leader ?? 1
      partitioned = node
      note(.partition(node: node))
      record.statistics.partitions += 1
      cluster.partition(node, true)
    case .heal:
      guard let node = partitioned.take() else { return }
      note(.heal(node: node))
      cluster.partition(node, false)
    case .advanceClocks(let duration):
      clockOffset += duration
      cluster.setClocks(ahead: clockOffset)
    case .wait(let duration): cluster.run(for: duration) { false }
    case .compact: if hasQuorum { compact() }
    case .settle: if hasQuorum { settle() }
    }
  }

  private var hasQuorum: Bool { partitioned == nil && cluster.hosts.count > 1 }

  private func boot(_ node: Int) {
    ScratchFolder.waitIfAbandoned()
    cluster.start(node, delegate: self) { [unowned self] in
      ObservedMachine(check.initial, node: node, run: self)
    }
  }

  private func settle() {
    expect("the replicas do not apply all commands") {
      pendingCount == 0 && cluster.leader != nil
        && cluster.hosts.allSatisfy {
          ($0.machine(of: 0) as? ObservedMachine<State>)?.position ?? 0 >= proposedLength
        }
    }
  }

  /// Logs an entry that is larger than the log may be, and a second one that starts a new segment.
  /// The nodes then need a snapshot to drop the first, with everything before it.
  private func compact() {
    guard let state = model?.state, let stateBytes = try? State.stateCodec.encode(state).count
    else { return }
    note(.snapshot)
    // The log may be twice as large as a snapshot. The commands in flight may add to that.
    let byteCount = ReplicaCluster.logBytes + 3 * stateBytes
    for padding in [byteCount, 0] {
      submit(nil, [UInt8](repeating: 0, count: padding), near: cluster.leader ?? 1)
      expect("a command gets no reply") { pendingCount == 0 }
    }
    // Nothing is reported if it does not happen: the state may have outgrown the padding.
    cluster.run(for: .seconds(3)) {
      cluster.hosts.allSatisfy {
        let log = $0.logStatus
        return log.byteCount < byteCount && log.writtenBytes > byteCount
      }
    }
  }

  private func expect(_ message: String, _ isDone: () -> Bool) {
    if !cluster.run(for: Self.timeout, until: isDone) { fail(message + " within \(Self.timeout)") }
  }

  // MARK: Proposals

  private func propose(_ seed: UInt64, near node: Int) {
    guard let model else { return }
    func generate(from state: State) -> State.Command {
      var random = SeededGenerator(seed: seed)
      return check.command(&random, state)
    }
    let command = generate(from: model.state)
    if copies == StateCheck<State>.copiesMax, !record.isGeneratorUnstable {
      record.isGeneratorUnstable = model.copies.prefix(4).contains {
        Difference.between(command, generate(from: $0)) != nil
      }
    }
    do {
      submit(command, try coder.encode(command), near: node)
    } catch {
      // The model says why, and which field.
      let context = ApplyContext(group: 0, slot: 0, time: 0)
      if performOnModel(.command(command, context)) != nil { fail(Finding(.encoding, "\(error)")) }
    }
  }

  /// Submits a command at a node, or at another one if that is down.
  private func submit(_ command: State.Command?, _ bytes: [UInt8], near node: Int) {
    guard let node = ([node] + ReplicaCluster.nodes).first(where: { cluster[$0] != nil }) else {
      return
    }
    cluster.submit(
      ObservedMachine<State>.envelope(bytes, proposal: proposals.count), at: node,
      context: RequestContext(a: UInt64(proposals.count), b: 0))
    proposals.append(Proposal(command: command, node: node))
    pendingCount += 1
  }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if hasFailed { return }
    let index = Int(context.a)
    end(index, outcome)
    switch (outcome, proposals[index].position) {
    case (.done, nil): fail("\(name(index)) was acknowledged but never applied")
    case (.done, let position?) where history[position].reply ?? [] != [UInt8](copying: reply):
      fail("\(name(index)) got the reply of another command")
    case (.notDone, _?): fail("\(name(index)) was reported as not done, but was applied")
    default: break
    }
  }

  func failed(_ error: ReplicationError) { cluster.fail("a node stopped: \(error)") }

  private func end(_ proposal: Int, _ outcome: Outcome) {
    guard proposals[proposal].outcome == nil else { return }
    proposals[proposal].outcome = outcome
    pendingCount -= 1
  }

  func isPadding(_ proposal: Int) -> Bool { proposals[proposal].command == nil }

  private func name(_ proposal: Int) -> String {
    proposals[proposal].command.map { "the command \(describe($0))" } ?? "a padding entry"
  }

  private func name(_ cause: Cause) -> String {
    switch cause {
    case .proposal(let proposal, let slot): "\(name(proposal)) in slot \(slot)"
    case .timer(_, let time): "a timer at time \(time)"
    case .expiry(let time): "the expiry at time \(time)"
    }
  }

  // MARK: Replicas

  /// Checks an entry that a replica is about to apply; false if the run has failed.
  func admit(_ cause: Cause, _ context: ApplyContext, on replica: ObservedMachine<State>) -> Bool {
    if hasFailed { return false }
    if replica.position == history.count {
      extendHistory(cause, context)
    } else if history[replica.position].cause != cause {
      fail(
        "\(name(history[replica.position].cause)) was lost: node \(replica.node) applies "
          + "\(name(cause)) in its place")
    }
    return !hasFailed
  }

  private func extendHistory(_ cause: Cause, _ context: ApplyContext) {
    var step: Step? = .advance(to: context.time)
    if case .proposal(let index, _) = cause {
      if proposals[index].position != nil { return fail("\(name(index)) was applied twice") }
      if case .notDone = proposals[index].outcome {
        return fail("\(name(index)) was reported as not done, but was applied")
      }
      proposals[index].position = history.count
      proposedLength = history.count + 1
      step = proposals[index].command.map { .command($0, context) }
      if step != nil { record.statistics.commands += 1 }
    }
    // The machine has decoded the command when the timer was set.
    if case .timer(let bytes, _) = cause {
      step = .command(try! coder.command(from: bytes), context)
    }
    let unchanged = { Transition(state: self.model?.state ?? self.check.initial, result: nil) }
    guard let transition = step.map(performOnModel) ?? unchanged() else { return }
    if case .failure = transition.result { record.statistics.rejected += 1 }
    history.append((cause, transition, nil))
  }

  private func performOnModel(_ step: Step) -> Transition<State>? {
    note(step)
    notice.steps = { [unowned self] in StateFailure.list(record.timeline.map(\.step)) }
    do {
      let transition = try model?.perform(step)
      record.timeline[record.timeline.count - 1].transition = transition
      return transition
    } catch {
      fail(error)
      return nil
    }
  }

  /// Compares a replica that has just applied an entry with the history.
  func verify(_ replica: ObservedMachine<State>, reply: [UInt8]?) {
    let position = replica.position - 1
    let (_, expected, knownReply) = history[position]
    var result = expected.result
    if let reply, reply != knownReply {
      do {
        result = try coder.result(from: reply)
      } catch {
        return fail(Finding(.encoding, "Node \(replica.node) has no reply to give: \(error)"))
      }
      history[position].reply = knownReply ?? reply
    }
    let actual = Transition(state: replica.state, result: result)
    if expected.difference(from: actual) != nil {
      fail(StateModel.divergence([expected, actual], cause: Diagnosis<State>.rareCause))
    } else if reply != history[position].reply {
      fail(StateModel<State>.ambiguity(of: result as Any, "result"))
    }
  }

  /// Compares a replica that has just restored a snapshot with the history.
  func restored(_ replica: ObservedMachine<State>) {
    if hasFailed { return }
    record.statistics.restores += 1
    let state =
      replica.position > 0 ? history[replica.position - 1].transition.state : check.initial
    if let difference = Difference.betweenStates(state, replica.state) {
      fail(StateModel<State>.loss(difference))
    }
  }

  // MARK: Recording

  private func note(_ step: Step) { record.timeline.append((cluster.world.now - start, step, nil)) }

  private func fail(_ finding: Finding) {
    record.finding = record.finding ?? finding
    cluster.fail(finding.message)
  }

  private func fail(_ message: String) {
    fail(
      Finding(
        .replication,
        "The cluster failed: \(cluster.failure ?? message). Unless the message names a cause on "
          + "this machine, such as a full disk, this is a bug in Cyclades: please report it."))
  }
}

import CycladesPlanted
import CycladesReplicated
import CycladesState

/// One term of this node's leadership of a shard. It claims an epoch through the log as soon as there
/// is work, and then starts the `ShardLeader`.
final class ShardTerm {
  let number: UInt64
  private(set) var leader: ShardLeader?
  private let shard: UInt32
  private let runtime: ActorRuntime
  /// The calls that wait for the epoch.
  private var early: [(id: CallID, origin: NodeID, record: [UInt8])] = []
  private var isExpiring = false
  private var isWatched = false
  private var isClaiming = false, isOver = false

  init(_ number: UInt64, of shard: UInt32, _ runtime: ActorRuntime) {
    self.number = number
    self.shard = shard
    self.runtime = runtime
  }

  private var machine: TypedMachine<ActorShard>? { runtime.access.machine(of: shard) }

  var hasEnded: Bool { leader?.hasResigned ?? isOver }
  var isIdle: Bool { leader?.isIdle ?? !needsEpoch }

  private var needsEpoch: Bool {
    guard early.isEmpty, !isWatched, let machine else { return !early.isEmpty || isWatched }
    return machine.state.hasMessages || MessageRelay.hasBacklog(machine)
      || machine.state.format == .events || machine.state.erasures != nil
      || runtime.hasNewRenames(for: machine.state)
      || Sealer.dueSeal(machine, runtime.budget) != nil || Indexer.hasWork(machine.state, runtime)
  }

  /// Whether a call is in progress. Before the epoch, a lost one is left to the next inquiry.
  func has(_ id: CallID) -> Bool { leader?.calls.contains(id) ?? !early.isEmpty }

  func postpone(_ record: RawSpan, _ id: CallID, from origin: NodeID) {
    early.append((id, origin, [UInt8](copying: record)))
    claimIfNeeded()
  }

  /// Only the leader of the current epoch hears of every change.
  func claimForWatch() {
    isWatched = true
    claimIfNeeded()
  }

  func tick(activationsMax: Int) {
    expireKeys()
    guard let leader else { return claimIfNeeded() }
    leader.tick(activationsMax: activationsMax)
  }

  /// Sends all callers elsewhere.
  func end() {
    isOver = true
    leader?.resign()
    for call in exchange(&early, with: []) {
      runtime.send(.redirect(call.id, leader: nil, isVoid: true), about: shard, to: call.origin)
    }
  }

  /// Only a log entry frees expired idempotency keys, and a full shard may get no other. An upgrade
  /// that has been made changes nothing else.
  private func expireKeys() {
    let slackMilliseconds: UInt64 = 1000
    guard let machine, machine.state.format >= .outbox else { return }
    let buffered = runtime.memory == nil ? nil : machine.effects.nextKeyExpiry
    let expiry = min(buffered ?? .max, machine.state.cold?.nextKeyExpiry ?? .max)
    guard expiry < .max, expiry + slackMilliseconds <= runtime.logTime,
      !exchange(&isExpiring, with: true)
    else { return }
    upgrade { [self] _ in isExpiring = false }
  }

  private func upgrade(_ done: @escaping (Bool) -> Void) {
    runtime.propose(.upgrade(shardCount: UInt32(runtime.options.shards)), to: shard) {
      done($0 != nil)
    }
  }

  private func claimIfNeeded() {
    guard !isClaiming, needsEpoch else { return }
    isClaiming = true
    // Format 1 is only replayed.
    (machine?.state.format ?? .events) >= .outbox ? claim(isPrepared: true) : upgrade(claim)
  }

  private func claim(isPrepared: Bool) {
    guard isPrepared, !isOver, let machine else { return end() }
    guard !planted("lateClaim") else {
      return runtime.propose(.claim, to: shard) { [self] output in
        begin(epoch: output?.withBytes { $0.littleEndianInteger(as: UInt64.self) })
      }
    }
    // A write may be forwarded to a later leader, whose running methods an unconditional claim would
    // cancel.
    let seen = machine.state.epoch
    runtime.propose(.conditionalClaim(after: seen), to: shard) { [self] output in
      // A new leader's replica may have been behind.
      let isOutdated = output == nil && self.machine?.state.epoch ?? seen > seen
      if isOutdated, runtime.access.term(of: shard) == number { return claim(isPrepared: true) }
      begin(epoch: output == nil ? nil : seen + 1)
    }
  }

  private func begin(epoch: UInt64?) {
    guard !isOver, let machine, machine.state.epoch == epoch else { return end() }
    leader = ShardLeader(shard, machine, runtime)
    for call in exchange(&early, with: []) {
      runtime.router.receive(call.record.rawSpan, from: call.origin)
    }
  }
}

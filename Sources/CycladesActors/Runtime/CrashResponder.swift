import CycladesReplicated
import CycladesTransport
import DequeModule
import Logging

/// Keeps what has crashed this process from running on another node; see `ProcessCrash`.
final class CrashResponder {
  private let runtime: ActorRuntime
  private var noticedAt: Instant?
  /// The numbers of the runs that were blamed.
  private var blamed = Set<UInt64>()
  private var pendingWrites = 0
  /// The traps that were dealt with at the last tick. Their replies have been sent since.
  private var handledCount = 0

  /// After a trap on another thread, the methods that do not return within this time are suspected
  /// of waiting for that thread.
  private static let suspectsAfter = Duration.seconds(2)
  /// After this long without a commit, only the callers are told.
  private static let commitTimeout = Duration.seconds(5)

  init(_ runtime: ActorRuntime) {
    self.runtime = runtime
    ProcessCrash.setHandled(0, by: self)
  }

  deinit { ProcessCrash.setHandled(nil, by: self) }

  func tick(_ workers: MethodWorkers, _ leaders: @autoclosure () -> [ShardLeader]) {
    guard let traps = ProcessCrash.traps else { return }
    ProcessCrash.setHandled(handledCount, by: self)
    noticedAt = noticedAt ?? runtime.reactor.now
    let age = runtime.reactor.now - noticedAt!
    var isHandled = true
    func blame(_ method: RunningMethod) -> CallResult? {
      let turn = method.turn
      // Another run of a method that awaits the culprit would call it again.
      if let culprit = traps.turns.first(where: { $0 === turn || turn.awaits($0) }) {
        turn.blame = .trapped
        return .failure(
          .trapped, "\(culprit.method) of \(culprit.actor) crashed node \(runtime.node)")
      }
      guard traps.count > traps.turns.count else { return nil }
      isHandled = false
      guard age >= Self.suspectsAfter else { return nil }
      turn.blame = .suspected
      runtime.logger.critical(
        "a thread has crashed, for which this method may be waiting",
        metadata: ["actor": "\(turn.actor)", "method": "\(method.work.method)"])
      return .failure(
        .crashed, "a thread of node \(runtime.node) crashed while \(method.work.method) was waiting"
      )
    }
    for method in workers.running where !blamed.contains(method.number) {
      guard let result = blame(method) else { continue }
      blamed.insert(method.number)
      if method.isAbandoned { report(method, result) } else { workers.abort(method, result) }
    }
    runtime.collectOutcomes()
    for leader in leaders()
    where leader.gate.batches.contains(where: { $0.works.contains { $0.blame != nil } }) {
      isHandled = false
      if age >= Self.commitTimeout { leader.resign() }
    }
    if isHandled, pendingWrites == 0 { handledCount = traps.count }
  }

  /// For a run that had been given up before it trapped.
  private func report(_ method: RunningMethod, _ result: CallResult) {
    let (work, shard) = (method.work, method.activation.shard)
    work.blame = method.turn.blame
    if let call = work.call, let reply = work.replyAfterCrash {
      runtime.send(reply, about: shard, to: call.origin)
    } else if let leader = runtime.term(of: shard)?.leader {
      work.fail(result)
      leader.recordFailure(of: work)
      pendingWrites += 1
      leader.gate.hold { [weak self] _ in self?.pendingWrites -= 1 }
    }
  }
}

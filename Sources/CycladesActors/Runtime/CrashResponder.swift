import CycladesReplicated
import CycladesTransport
import Logging

/// Keeps what has crashed this process from running on another node; see `ProcessCrash`.
final class CrashResponder {
  private unowned let runtime: ActorRuntime
  private var noticedAt: Instant?
  /// The runs that were given up, and whose tasks may still trap.
  private var abandoned: [UInt64: Activation.Work] = [:]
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

  func watch(_ work: Activation.Work) {
    work.permit = nil
    if noticedAt == nil || work.turn.blame == nil { abandoned[work.number] = work }
  }

  func ended(_ run: UInt64) { if !abandoned.isEmpty { abandoned[run] = nil } }

  func tick(_ leaders: [ShardLeader?]) {
    guard let traps = ProcessCrash.traps else { return }
    ProcessCrash.setHandled(handledCount, by: self)
    noticedAt = noticedAt ?? runtime.reactor.now
    let age = runtime.reactor.now - noticedAt!
    var isHandled = true
    func blame(_ work: Activation.Work) -> CallResult? {
      let turn = work.turn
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
        metadata: ["actor": "\(turn.actor)", "method": "\(turn.method)"])
      return .failure(
        .crashed, "a thread of node \(runtime.node) crashed while \(turn.method) was waiting")
    }
    for work in abandoned.values { if let result = blame(work) { report(work, result) } }
    for case let leader? in leaders {
      for work in leader.allWork where work.task != nil {
        if let result = blame(work) { leader.abort(work, result) }
      }
      guard leader.allWork.contains(where: { $0.turn.blame != nil }) else { continue }
      isHandled = false
      if age >= Self.commitTimeout { leader.resign() }
    }
    if isHandled, pendingWrites == 0 { handledCount = traps.count }
  }

  private func report(_ work: Activation.Work, _ result: CallResult) {
    abandoned[work.number] = nil
    let shard = runtime.shard(of: work.turn.actor)
    if let call = work.call, let reply = work.replyAfterCrash {
      runtime.send(reply, about: shard, to: call.origin)
    } else if let leader = runtime.leader(of: shard) {
      pendingWrites += 1
      leader.recordFailure(of: work, result) { [weak self] _ in self?.pendingWrites -= 1 }
    }
  }
}

import CycladesPaxos
import CycladesPlanted
import CycladesTransport

/// The caller's side of a member change: polls the leader, across failovers, until it is complete.
///
/// A request is delivered at most once, and only one with a permit can change anything. So a call is
/// *not done* if every permit was returned unused, and otherwise *done* or *unknown*.
final class ChangeRequester {
  typealias Completion = (ReplicationError?) -> Void

  private struct Call {
    let id: UInt64
    let change: MemberChange
    var deadline: Instant
    let completion: Completion
    var sendAt: Instant
    /// The permit for the next request.
    var permit: UInt32?
    /// The permits that were sent, and to which no response has come.
    var openPermits = 0
    var isUnderWay = false
    /// The number of a membership in which the change is complete.
    var doneIn: UInt32?
    /// What the call is waiting for.
    var reason: String?
  }

  private let host: ReplicaHost
  private let proposer: ChangeProposer
  private var calls: [Call] = []

  private static let pollInterval = Duration.milliseconds(20)
  private static let resendInterval = Duration.milliseconds(250)
  /// The longest wait for the last response, or for this replica to learn of a complete change.
  private static let grace = Duration.seconds(1)

  init(_ host: ReplicaHost, proposer: ChangeProposer) {
    self.host = host
    self.proposer = proposer
  }

  /// Begins a change. `id` must be unique in the cluster.
  func begin(
    _ change: MemberChange, id: UInt64, timeout: Duration, completion: @escaping Completion
  ) {
    if host.isStopping { return completion(.stopped(by: host.failure)) }
    let now = host.reactor.now
    calls.append(
      Call(id: id, change: change, deadline: now + timeout, completion: completion, sendAt: now))
  }

  func cancel(_ id: UInt64) { end(id, "the task was cancelled") }

  func stop() { for call in calls { end(call.id, "the replica has stopped") } }

  func tick() {
    let now = host.reactor.now
    for call in calls {
      if let number = call.doneIn {
        if now >= call.deadline || !lags(behind: number, call.change) { end(call.id, "") }
      } else if now < call.deadline {
        if now >= call.sendAt { send(call.id) }
      } else if call.openPermits == 0 || call.isUnderWay || now >= call.deadline + Self.grace {
        end(call.id, "timed out: " + (call.reason ?? host.noLeaderExplanation))
      }
    }
  }

  /// Whether this replica is a member that has yet to learn of a membership.
  private func lags(behind number: UInt32, _ change: MemberChange) -> Bool {
    guard let replica = host.member(0) else { return change.node == host.node }
    return !replica.isExcluded && replica.core.schedule.current.number < number
  }

  private func send(_ id: UInt64) {
    guard let index = calls.firstIndex(where: { $0.id == id }) else { return }
    let route = host.route(to: 0)
    if route == .nowhere {
      calls[index].reason = nil
      return
    }
    let permit = calls[index].permit.take()
    if permit != nil { calls[index].openPermits += 1 }
    calls[index].sendAt = host.reactor.now + Self.resendInterval
    let request = ChangeRequest(id: id, change: calls[index].change, permit: permit)
    if case .peer(let leader) = route { return host.send(.request(request), to: leader) }
    received(proposer.respond(to: request), from: host.node)
  }

  func received(_ response: ChangeResponse, from peer: NodeID) {
    guard let index = calls.firstIndex(where: { $0.id == response.id && $0.doneIn == nil }) else {
      return
    }
    let now = host.reactor.now
    if response.hadPermit { calls[index].openPermits -= 1 }
    calls[index].sendAt = now + Self.pollInterval
    switch response.state {
    case .notLeader: host.redirected(0, by: peer, NodeID(response.number))
    case .waiting: calls[index].reason = response.reason
    case .ready:
      calls[index].permit = response.number
      calls[index].sendAt = now
    case .underWay:
      calls[index].isUnderWay = true
      calls[index].reason = response.reason
    case .done:
      calls[index].doneIn = response.number
      calls[index].deadline = now + Self.grace
    case .refused: end(response.id, response.reason)
    }
  }

  /// Completes a call: with an error for `reason`, unless its change is complete.
  private func end(_ id: UInt64, _ reason: String) {
    guard let index = calls.firstIndex(where: { $0.id == id }) else { return }
    let call = calls.remove(at: index)
    if call.doneIn != nil { return call.completion(nil) }
    let what = "\(call.change.action == .remove ? "remove" : "add") node \(call.change.node)"
    guard call.isUnderWay || call.openPermits > 0,
      !planted("timeoutIsNotDone")
    else {
      return call.completion(ReplicationError(.notDone, "cannot \(what): \(reason) (not done)"))
    }
    call.completion(
      ReplicationError(
        .unknown,
        "cannot \(what) yet: \(reason) (unknown: the change may still take effect, and the call "
          + "can be repeated)"))
  }
}

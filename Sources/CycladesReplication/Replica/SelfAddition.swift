import CycladesPaxos
import CycladesTransport
import Logging

/// Adds a replica to its group after its start, unless it is a member. It does so only once, so that
/// a running replica can be removed.
final class SelfAddition {
  private let host: ReplicaHost
  private let changes: ChangeRequester
  private let address: String
  private var call: UInt64?
  private var retryAt: Instant
  private var isDone = false

  private static let timeout = Duration.seconds(30)
  private static let retryDelay = Duration.seconds(1)

  init(_ host: ReplicaHost, _ changes: ChangeRequester, address: String) {
    self.host = host
    self.changes = changes
    self.address = address
    retryAt = host.reactor.now
  }

  func tick() {
    if isDone { return }
    if isCurrentVoter {
      isDone = true
      // A pending call would undo a removal that comes next.
      if let call { changes.cancel(call) }
    } else if call == nil, host.reactor.now >= retryAt {
      begin()
    }
  }

  /// Only a leader tells: the stored membership may predate a removal.
  private var isCurrentVoter: Bool {
    guard let replica = host.member(0), replica.leader != nil, replica.core.lag == 0 else {
      return false
    }
    return replica.core.schedule.newest.members.contains { replica.isSelf($0) && $0.kind.votes }
  }

  private func begin() {
    let id = host.reactor.random()
    call = id
    let change = MemberChange(action: .add, node: host.node, address: address)
    changes.begin(change, id: id, timeout: Self.timeout) { [weak self] error in
      guard let self, !isDone, !host.isStopping else { return }
      call = nil
      guard let error else { return isDone = true }
      retryAt = host.reactor.now + Self.retryDelay
      host.logger.notice("this node does not vote yet; retrying", metadata: ["error": "\(error)"])
    }
  }
}

import CycladesPaxos
import CycladesPlanted
import CycladesTransport

/// The leader's side of a member change: checks the node, proposes the change, reports progress.
///
/// Each response follows from the current membership and connections, so a request can be repeated
/// and can go on at the next leader.
final class ChangeProposer {
  /// What the leader keeps between the requests of one call.
  private struct Call {
    var node: NodeID
    var ballot: Ballot
    /// Until it has passed, this node may be a deposed leader with a stale membership.
    var barrier: UInt64
    var beganAt: Instant
    var heardAt: Instant
    /// When the link to the node was last pointed at the call's address.
    var dialledAt: Instant?
  }

  private enum Contact {
    case connected
    /// There is no result yet.
    case pending(String)
    case unreachable(String)
    case refused(String)
  }

  private let host: ReplicaHost
  private let book: AddressBook
  private let resolver: NameResolver
  private var calls: [UInt64: Call] = [:]

  private static let callsMax = 256
  private static let retention = Duration.seconds(2)
  private static let redialInterval = Duration.seconds(1)

  init(_ host: ReplicaHost, book: AddressBook, resolver: NameResolver) {
    self.host = host
    self.book = book
    self.resolver = resolver
  }

  /// Forgets the calls that have ended, and the addresses of the nodes that they did not add.
  func tick() {
    if calls.isEmpty { return }
    let now = host.reactor.now
    let ended = calls.filter { now - $0.value.heardAt > Self.retention }
    for (id, call) in ended.sorted(by: { $0.key < $1.key }) {
      calls[id] = nil
      if call.dialledAt != nil, !host.members(0).contains(call.node),
        !calls.values.contains(where: { $0.node == call.node })
      {
        book.restore(call.node)
      }
    }
  }

  func respond(to request: ChangeRequest) -> ChangeResponse {
    var response = evaluate(request)
    response.id = request.id
    response.hadPermit = request.permit != nil
    return response
  }

  private func evaluate(_ request: ChangeRequest) -> ChangeResponse {
    guard let replica = host.member(0), replica.leads else {
      return ChangeResponse(state: .notLeader, number: host.knownLeader(of: 0)?.rawValue ?? 0)
    }
    guard calls[request.id] != nil || calls.count < Self.callsMax else {
      return ChangeResponse(state: .waiting, reason: "too many member changes are pending")
    }
    let (now, ballot) = (host.reactor.now, replica.core.ballot)
    var call =
      calls[request.id].flatMap { $0.ballot == ballot ? $0 : nil }
      ?? Call(
        node: request.change.node, ballot: ballot, barrier: replica.beginBarrier(), beganAt: now,
        heardAt: now)
    call.heardAt = now
    defer { calls[request.id] = call }
    let response =
      request.change.action == .remove
      ? remove(request, replica) : add(request, &call, replica)
    if [.done, .refused].contains(response.state), !replica.hasPassed(call.barrier) {
      return ChangeResponse(state: .waiting, reason: "the leader has not heard from a quorum")
    }
    if response.state == .done, replica.core.isMembershipUnconfirmed { return Self.notInForce }
    return response
  }

  private func remove(_ request: ChangeRequest, _ replica: Group) -> ChangeResponse {
    let (node, schedule) = (request.change.node, replica.core.schedule)
    if schedule.members(node).isEmpty {
      return ChangeResponse(state: .done, number: schedule.current.number)
    }
    let others = schedule.newest.members.filter { $0.id != node }
    if others == schedule.newest.members { return Self.notInForce }
    let response = propose(others, request, replica)
    if planted("removalReturnsEarly"), response.state == .underWay {
      return ChangeResponse(state: .done, number: schedule.current.number)
    }
    return response
  }

  private func add(_ request: ChangeRequest, _ call: inout Call, _ replica: Group) -> ChangeResponse
  {
    let (change, schedule) = (request.change, replica.core.schedule)
    let isMember = schedule.newest.members.contains { $0.id == change.node }
    var problem: String?
    switch contact(change, &call, isMember: isMember) {
    case .refused(let reason): return ChangeResponse(state: .refused, reason: reason)
    case .connected:
      if !book.store(change.address, of: change.node) { problem = "its address is not stored yet" }
    case .pending(let reason): problem = reason
    // A learner has always been allowed to start after it was added.
    case .unreachable where change.action == .addLearner && !isMember:
      if !book.store(change.address, of: change.node) { problem = "its address is not stored yet" }
    case .unreachable(let reason): problem = reason
    }
    if !isMember {
      if let problem { return ChangeResponse(state: .waiting, reason: problem) }
      let learner = Member(id: change.node, kind: .learner)
      return propose(schedule.newest.members + [learner], request, replica)
    }
    guard schedule.current.members.contains(where: { $0.id == change.node }) else {
      return Self.notInForce
    }
    let votes =
      schedule.members(change.node).allSatisfy(\.kind.votes)
      && !host.status(of: 0).forgetful.contains(change.node)
    if votes || change.action == .addLearner || planted("addReturnsEarly") {
      return ChangeResponse(state: .done, number: schedule.current.number)
    }
    let reason = "it is a learner, which votes once it has caught up"
    return ChangeResponse(state: .underWay, reason: problem.map { "\(reason); \($0)" } ?? reason)
  }

  /// Whether the node completes a handshake at the address of the change.
  private func contact(_ change: MemberChange, _ call: inout Call, isMember: Bool) -> Contact {
    let (node, now) = (change.node, host.reactor.now)
    let address: SocketAddress
    switch resolver.resolve(change.address) {
    case nil: return .pending("\(change.address) is not resolved yet")
    case .failure(let error): return .unreachable("\(error)")
    case .success(let resolved): address = resolved
    }
    if host.folder.identity.declaredLost.contains(node) {
      return .refused("it was declared lost in a quorum recovery: give the node a new ID")
    }
    if host.peerDirectory.link(to: node)?.address != address {
      if isMember || node == host.node {
        // A mistyped address must not cut off a member.
        host.suggest(address, for: node)
      } else if call.dialledAt.map({ now - $0 >= Self.redialInterval }) ?? true {
        call.dialledAt = now
        host.setPeer(node, address)
      }
    }
    let unreachable = "node \(host.node), the leader, cannot reach it at \(change.address)"
    guard let link = host.peerDirectory.link(to: node), link.address == address else {
      return .pending(unreachable)
    }
    if host.peerDirectory.canServeRequests(node) { return .connected }
    // An older result may be that of a process which has been restarted since.
    if let (refusal, at) = link.lastRefusal, at > call.beganAt {
      return refusal.isTransient ? .pending(refusal.reason) : .refused(refusal.reason)
    }
    guard let (reason, at) = link.lastClose, at > call.beganAt else { return .pending(unreachable) }
    return .unreachable(
      "\(unreachable) (\(reason)): check that it runs, its address, and its secret or `tls`")
  }

  private func propose(
    _ members: [Member], _ request: ChangeRequest, _ replica: Group
  ) -> ChangeResponse {
    let number = replica.core.schedule.newest.number
    guard request.permit == number else { return ChangeResponse(state: .ready, number: number) }
    do {
      try replica.propose(members: members)
    } catch {
      let isFinal = error.code == .invalidMembership
      let reason =
        error.code == .noLiveQuorum
        ? "too few of the resulting voters are up and caught up to form a quorum" : error.message
      return ChangeResponse(state: isFinal ? .refused : .waiting, reason: reason)
    }
    host.storage.flush()
    return Self.notInForce
  }

  private static var notInForce: ChangeResponse {
    ChangeResponse(state: .underWay, reason: "the change is proposed, but not in force yet")
  }
}

import CycladesPaxos
import CycladesTransport
import Synchronization

/// Receives the result of a command or query, once, on the reactor's thread.
typealias ReplicaCompletion = (Result<[UInt8], ReplicationError>) -> Void

/// The operations of a `Replica` that run on its reactor's thread.
protocol ReplicaOperations: AnyObject {
  var status: GroupStatus { get }
  var logStatus: LogStatus { get }
  func write(_ command: [UInt8], _ completion: @escaping ReplicaCompletion)
  func read(_ query: [UInt8], from source: ReadSource, _ completion: @escaping ReplicaCompletion)
  func addLearner(_ node: NodeID, at address: SocketAddress) -> ReplicationError?
  func remove(_ node: NodeID) -> ReplicationError?
  func transferLeadership(to node: NodeID) -> ReplicationError?
  /// Transfers leadership if the replica has it, stops the replica, then calls `done`.
  func stop(_ done: @escaping () -> Void)
}

/// Passes the core from the closure that creates it to later calls on the same thread.
///
/// Unchecked, because the compiler cannot see that `core` is used only on the reactor's thread, by
/// closures posted to its mailbox.
final class ReplicaCoreReference: @unchecked Sendable {
  var core: (any ReplicaOperations)?
  /// The error that made the replica stop by itself; readable from any thread.
  let failure = Mutex<ReplicationError?>(nil)
}

/// Matches the outcomes of a host of one group with the callers that wait for them.
final class ReplicaCore: ReplicaOperations, ReplicaHostDelegate {
  private let host: ReplicaHost
  private var waiting: [UInt64: ReplicaCompletion] = [:]
  private var nextID: UInt64 = 1
  private let onFailure: (ReplicationError) -> Void

  init(_ host: ReplicaHost, onFailure: @escaping (ReplicationError) -> Void = { _ in }) {
    self.host = host
    self.onFailure = onFailure
    host.delegate = self
  }

  var status: GroupStatus { host.groups[0] }
  var logStatus: LogStatus { host.logStatus }

  func write(_ command: [UInt8], _ completion: @escaping ReplicaCompletion) {
    if let stopped { return completion(.failure(stopped)) }
    host.write(0, remember(completion), command.rawSpan)
  }

  func read(_ query: [UInt8], from source: ReadSource, _ completion: @escaping ReplicaCompletion) {
    if let stopped { return completion(.failure(stopped)) }
    switch source {
    case .leader: host.read(0, remember(completion), query.rawSpan)
    case .here: host.readHere(0, remember(completion), query.rawSpan)
    case .hereStale:
      guard let replica = host.member(0) else {
        let error = ReplicationError(.notDone, "this replica is not a member of the group")
        return completion(.failure(error))
      }
      guard !replica.core.isOutvoted else {
        let error = ReplicationError(.notDone, "this replica has diverged and is being rebuilt")
        return completion(.failure(error))
      }
      completion(.success(replica.readStale(query.rawSpan)))
    }
  }

  /// The error for new submissions once the host has stopped, because it would not complete them.
  private var stopped: ReplicationError? {
    host.isStopping ? .stopped(by: host.failure) : nil
  }

  private func remember(_ completion: @escaping ReplicaCompletion) -> RequestContext {
    defer { nextID += 1 }
    waiting[nextID] = completion
    return RequestContext(a: nextID, b: 0)
  }

  func addLearner(_ node: NodeID, at address: SocketAddress) -> ReplicationError? {
    host.setPeer(node, address)
    return changeMembers { members in
      if !members.contains(where: { $0.id == node }) {
        members.append(Member(id: node, kind: .learner))
      }
    }
  }

  func remove(_ node: NodeID) -> ReplicationError? {
    changeMembers { members in members.removeAll { $0.id == node } }
  }

  private func changeMembers(_ body: (inout [Member]) -> Void) -> ReplicationError? {
    attempt { () throws(ReplicationError) in
      var members = host.groups[0].membership?.members ?? []
      body(&members)
      try host.propose(members: members, of: 0)
    }
  }

  func transferLeadership(to node: NodeID) -> ReplicationError? {
    attempt { () throws(ReplicationError) in
      try host.transferLeadership(of: 0, to: node)
    }
  }

  private func attempt(_ body: () throws(ReplicationError) -> Void) -> ReplicationError? {
    do {
      try body()
      return nil
    } catch {
      return error
    }
  }

  func stop(_ done: @escaping () -> Void) {
    host.handOver { [host] in
      host.stop()
      done()
    }
  }

  func failed(_ error: ReplicationError) { onFailure(error) }

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    guard let completion = waiting.removeValue(forKey: context.a) else {
      preconditionFailure("an outcome came twice")
    }
    switch outcome {
    case .done: completion(.success([UInt8](copying: reply)))
    case .notDone(let refusal):
      completion(.failure(ReplicationError(.notDone, "not executed: \(refusal.explanation)")))
    case .unknown:
      completion(
        .failure(
          ReplicationError(
            .unknown,
            "no reply before the timeout or shutdown: the command may or may not be executed")))
    }
  }
}

extension ReplicationError {
  /// The error for calls to a replica that has stopped.
  static func stopped(by failure: ReplicationError?) -> ReplicationError {
    ReplicationError(.notDone, "the replica has stopped" + (failure.map { ": \($0)" } ?? ""))
  }
}

extension Refusal {
  fileprivate var explanation: String {
    switch self {
    case .noLeader: "no leader was reachable before the timeout"
    case .overloaded: "too many commands are pending; retry later"
    case .tooLarge: "the command exceeds limits.commandBytesMax"
    case .stopping: "the replica is stopping"
    case .noSuchGroup: "the group does not exist"
    }
  }
}

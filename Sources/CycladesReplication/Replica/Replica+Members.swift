public import CycladesPaxos
public import CycladesTransport

extension Replica {
  /// Adds a node to the group, and returns when it votes. Any replica accepts the call.
  ///
  /// Start the node first, with ``ReplicaConfiguration/isJoining``. It catches up as a learner. All
  /// replicas learn and store its address. The call is idempotent.
  ///
  /// - Parameters:
  ///   - node: The new member's ID.
  ///   - address: `HOST:PORT`. A host name is resolved again whenever the node is unreachable.
  ///   - timeout: How long to wait for the node to be reachable and to catch up.
  /// - Throws: `notDone` with the reason if the members are unchanged, as when the node is
  ///   unreachable or has other founders. `unknown` if it may be a learner, and may yet vote.
  public func add(
    _ node: NodeID, at address: String, timeout: Duration = .seconds(30)
  ) async throws(ReplicationError) {
    try await change(MemberChange(action: .add, node: node, address: address), timeout: timeout)
  }

  /// Adds a node to the group as a learner, which the leader promotes once it has caught up.
  ///
  /// Unlike ``add(_:at:timeout:)`` it does not wait for that, and accepts an unreachable node. It
  /// throws `notDone` if the node is reachable and refused.
  public func addLearner(
    _ node: NodeID, at address: SocketAddress
  ) async throws(ReplicationError) {
    let text = address.hostName.map { "\($0):\(address.port)" } ?? "\(address)"
    try await change(MemberChange(action: .addLearner, node: node, address: text), timeout: timeout)
  }

  /// Removes a node from the group, and returns when that is in force. Any replica accepts the
  /// call, including that node. The call is idempotent, and waits for ``HostLimits/timeout``.
  ///
  /// - Throws: `notDone` with the reason if the members are unchanged, as when the others could not
  ///   form a quorum. `unknown` if the change may still take effect.
  public func remove(_ node: NodeID) async throws(ReplicationError) {
    try await change(MemberChange(action: .remove, node: node), timeout: timeout)
  }

  /// Starts a leadership transfer to another voter; call it on the leader. The transfer is complete
  /// when `status` names the other node. If that node cannot take over, this replica keeps leading.
  public func transferLeadership(to node: NodeID) async throws(ReplicationError) {
    let result = await withCore { core in
      Result { () throws(ReplicationError) in try core.host.transferLeadership(of: 0, to: node) }
    }
    try (result ?? .failure(stopped)).get()
  }

  private func change(_ change: MemberChange, timeout: Duration) async throws(ReplicationError) {
    if change.action != .remove {
      guard change.node.rawValue != 0 else {
        throw ReplicationError(
          .notDone, "`node` is 0, which is reserved: use IDs from 1 (not done)")
      }
      do {
        try ReplicationError.check(address: change.address, field: "address")
      } catch {
        throw ReplicationError(.notDone, "cannot add node \(change.node): \(error)")
      }
    }
    if Task.isCancelled { throw .cancelled }
    let id = UInt64.random(in: 1...UInt64.max)
    // The outcome is awaited in a task of its own, so that a cancelled call still learns it.
    let (outcomes, outcome) = AsyncStream<ReplicationError?>.makeStream()
    let isBegun: Void? = await withCore { core in
      core.changes.begin(change, id: id, timeout: timeout) { outcome.yield($0) }
    }
    if isBegun == nil { throw stopped }
    let waiter = Task { await outcomes.first { _ in true } ?? nil }
    let error = await withTaskCancellationHandler {
      await waiter.value
    } onCancel: {
      post { $0.changes.cancel(id) }
    }
    if let error { throw error }
  }
}

internal import CycladesClient
package import CycladesStatus
package import CycladesTransport

/// Copies the shards of a running cluster without stopping it. Each copy is a point-in-time
/// snapshot that includes all previously acknowledged writes.
package struct ShardExport {
  /// The cluster's status, as reported by the node that was contacted.
  package let report: StatusReport
  let address: SocketAddress

  /// Fetches the status from a node, at either of its client ports.
  package init(through address: SocketAddress) async throws {
    self.address = address
    report = try await StatusReport.fetch(from: address)
  }

  /// Returns the output of FUNCTION DUMP, or nil if there are no function libraries.
  package func functions(on executor: ReactorExecutor) async throws -> [UInt8]? {
    var dialogue = try await ServerDialogue.begin(with: address, on: executor, timeout: .seconds(5))
    guard
      case .array(let libraries) = try await dialogue.ask(
        ["FUNCTION", "LIST"], within: .seconds(30)),
      !libraries.isEmpty
    else { return nil }
    return try await dialogue.ask(["FUNCTION", "DUMP"], within: .seconds(30)).bytes
  }

  /// Copies every hash slot once, and passes the parts of the copies to `handle`.
  ///
  /// - Parameters:
  ///   - isConsistent: Whether all shards are copied as of one moment, or one after another.
  ///   - executor: Runs the connections.
  ///   - wait: Gets the cause before each retry, and may throw to give up.
  ///   - handle: Also gets the number of slots whose copies are complete.
  /// - Returns: The copies that were not discarded, in slot order.
  package func copy(
    isConsistent: Bool, on executor: ReactorExecutor, waiting wait: (String) throws -> Void,
    _ handle: (ClusterExport.Event, Int) throws -> Void
  ) async throws -> [ClusterExport.Copy] {
    var export = ClusterExport(through: address, isConsistent: isConsistent, now: .current())
    var links = ExportLinks(executor)
    var answers: [ClusterExport.Answer] = []
    while true {
      let (events, action) = export.advance(answers, now: .current())
      for event in events { try handle(event, export.copiedSlotCount) }
      switch action {
      case .ask(let requests, let timeout): answers = await links.ask(requests, within: timeout)
      case .retry(let delay, let cause):
        (links, answers) = (ExportLinks(executor), [])
        try wait(cause)
        try await Task.sleep(for: delay)
      case .finish(let copies): return copies
      case .fail(let cause): throw CopyUnavailable(cause: cause)
      }
    }
  }
}

extension StatusReport {
  /// Returns the client address of the leader of a slot's shard.
  ///
  /// `asked` is the address that gave the report. It is returned for a single-node cluster, whose
  /// node may not know its external address.
  func leader(ofSlot slot: Int, asked: SocketAddress) throws -> SocketAddress {
    let shard = shards.first { ($0.firstSlot...$0.lastSlot).contains(slot) }
    guard let leader = shard?.leader, let node = nodes.first(where: { $0.id == leader }),
      let address = node.plainAddress
    else { throw StoreServerError("CLUSTERDOWN the shard of slot \(slot) has no leader") }
    if nodes.count == 1 { return asked }
    return try SocketAddress(parsing: address)
  }
}

/// The cluster could not be copied in time, or refused the export.
package struct CopyUnavailable: Error, CustomStringConvertible {
  let cause: String

  package var description: String { "cannot copy the cluster: \(cause)" }
}

internal import CycladesClient
internal import CycladesServer
package import CycladesTransport

/// Exports all shards as of one moment: a consistent cut.
///
/// ```
///   all nodes      HOLD ......................... RELEASE     no client's write begins in between
///   all leaders          EXPORT: a copy is begun              NEXT, NEXT, ... while commands go on
/// ```
///
/// Consider the moment at which the last node starts to hold writes. Every write acknowledged
/// before it is in its shard's copy, because the copy starts later, after a linearizable read.
/// Every write in any copy began before it, because no write begins until all copies have started.
/// So the cut contains a write only if it contains all writes acknowledged before that one began,
/// and is a state that the cluster could have been in. No synchronised clocks are needed: each node
/// reports whether its hold lasted. A hold also keeps transactions across shards whole.
extension ShardExport {
  /// The copy of one shard.
  package struct Copy<Sink> {
    package var sink: Sink
    /// The total number of keys in the copy.
    package let keys: Int
  }

  /// Reads every shard, part by part, into its own sink. If any copy is interrupted, all start over
  /// with new sinks.
  ///
  /// `makeSink` gets the shard's ID. `wait` is called with the error before each retry.
  package func copyAll<Sink>(
    on executor: ReactorExecutor, into makeSink: (UInt32) throws -> Sink,
    waiting wait: (any Error) throws -> Void, _ add: (inout Sink, [UInt8]) throws -> Void
  ) async throws -> [Copy<Sink>] {
    // Retry slowly, because every attempt pauses clients' writes.
    try await retrying("the cluster", every: .seconds(1), waiting: wait) { budget in
      let report = try await StatusReport.survey(from: address)
      let cut = try await Cut(report, asked: address, on: executor)
      var copies = try zip(report.shards, try await cut.take()).map { shard, keys in
        Copy(sink: try SinkFailure.wrapping { try makeSink(shard.id) }, keys: keys)
      }
      // Read round-robin, because a node drops a copy that is left idle.
      var unread = ArraySlice(copies.indices)
      while let index = unread.popFirst() {
        guard let part = try await cut.nextPart(of: index) else { continue }
        try SinkFailure.wrapping { try add(&copies[index].sink, part) }
        budget.renew()
        unread.append(index)
      }
      if report.clusterVersion ?? 0 < 5 { try await cut.checkSlots() }
      return copies
    }
  }
}

/// The connections of one attempt: one to each node, and one to each shard's leader.
private struct Cut {
  private final class Connection {
    var dialogue: ServerDialogue

    init(to address: SocketAddress, on executor: ReactorExecutor) async throws {
      dialogue = try await .begin(with: address, on: executor, timeout: .seconds(5))
    }
  }

  private let report: StatusReport
  private var nodes: [UInt32: Connection] = [:]
  private var shards: [Connection] = []

  /// Connects to the cluster. An unreachable node is left out if the cluster also reports it as
  /// disconnected.
  init(_ report: StatusReport, asked: SocketAddress, on executor: ReactorExecutor) async throws {
    self.report = report
    for node in report.nodes {
      guard let text = node.plainAddress else { continue }
      let address = node.id == report.node ? asked : try SocketAddress(parsing: text)
      do {
        nodes[node.id] = try await Connection(to: address, on: executor)
      } catch  where !node.isConnected {}
    }
    for shard in report.shards {
      let leader = try report.leader(ofSlot: shard.firstSlot, asked: asked)
      shards.append(try await Connection(to: leader, on: executor))
    }
  }

  /// Begins the copies of all shards; returns how many keys each has.
  func take() async throws -> [Int] {
    try await checkNodes()
    let holders = Array(nodes.values)
    let keys: Result<[Int], any Error>
    do {
      _ = try await export(holders.map { ($0, "HOLD") })
      keys = .success(try await export(zip(shards, report.shards).map { ($0, "\($1.id)") }))
    } catch let error as StoreServerError where error.kind == "ERR" {
      // A build before the first release does not know HOLD, so a retry would not help.
      let failure = CopyUnavailable(subject: "the cluster", cause: error)
      keys = .failure(ShardExport.SinkFailure(cause: failure))
    } catch {
      keys = .failure(error)
    }
    let releases = try? await export(holders.map { ($0, "RELEASE") })
    let counts = try keys.get()
    guard releases?.contains(0) == false else {
      throw StoreServerError(
        "TRYAGAIN a node resumed writes before all shards had started their copies")
    }
    try await checkNodes()
    try await checkSlots()
    return counts
  }

  /// Returns the next part of the shard at `index` in the report, or nil after the last.
  func nextPart(of index: Int) async throws -> [UInt8]? {
    try await shards[index].dialogue.ask(["CYCLADES", "EXPORT", "NEXT"], within: .seconds(30)).bytes
  }

  /// Throws if a shard was split or merged, because the slots that moved may be in no copy.
  func checkSlots() async throws {
    for now in try await reports() {
      let slots = Dictionary(
        uniqueKeysWithValues: now.shards.map { ($0.id, [$0.firstSlot, $0.lastSlot]) })
      for before in report.shards where slots[before.id] != [before.firstSlot, before.lastSlot] {
        throw ShardWasSplit(shard: before.id)
      }
    }
  }

  /// Throws if clients could write through a node that is not part of the hold.
  private func checkNodes() async throws {
    for node in try await reports().flatMap(\.nodes) where node.isConnected && nodes[node.id] == nil
    {
      throw StoreServerError("TRYAGAIN node \(node.id) is up, but cannot be reached from here")
    }
  }

  private func reports() async throws -> [StatusReport] {
    var reports: [StatusReport] = []
    for connection in nodes.values {
      let reply = try await connection.dialogue.ask(["CYCLADES", "STATUS"], within: .seconds(5))
      reports.append(try StatusReport(json: reply.bytes ?? []))
    }
    return reports
  }

  /// Sends CYCLADES EXPORT on several connections at once, and returns the integer replies.
  private func export(_ requests: [(connection: Connection, word: String)]) async throws -> [Int] {
    for (connection, word) in requests {
      try await connection.dialogue.send(["CYCLADES", "EXPORT", word])
    }
    var numbers: [Int] = []
    for (connection, word) in requests {
      let reply = try await connection.dialogue.reply(within: .seconds(5))
      guard let number = reply.integer else {
        throw StoreServerError("PROTOCOL unexpected reply to EXPORT \(word): \(reply)")
      }
      numbers.append(number)
    }
    return numbers
  }
}

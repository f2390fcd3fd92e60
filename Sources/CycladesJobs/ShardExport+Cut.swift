internal import CycladesClient
internal import CycladesServer
package import CycladesTransport

/// All shards as of one moment: a consistent cut.
///
/// ```
///   all nodes      HOLD ......................... RELEASE     no client's write begins in between
///   all leaders          EXPORT: a copy is begun              NEXT, NEXT, ... while commands go on
/// ```
///
/// Take the moment at which the last node holds. What was acknowledged before it is in its shard's copy, as that is
/// begun later, behind a linearizable read. What is in any copy was begun before it, as nothing is until all copies
/// are. So no write is in the cut without all that were acknowledged before it began: the cluster could have been in
/// this state. No clock is relied on: each node says whether its hold lasted.
extension ShardExport {
  /// A shard's copy, as far as it was read.
  package struct Copy<Sink> {
    package var sink: Sink
    /// How many keys it has in all.
    package let keys: Int
  }

  /// Reads all shards part by part, each into a sink; begins anew, with other sinks, when a copy breaks off.
  ///
  /// - Parameters:
  ///   - makeSink: Is told the number of the shard.
  ///   - wait: Hears why there is no copy yet, before each new try.
  package func copyAll<Sink>(
    on executor: ReactorExecutor, into makeSink: (UInt32) throws -> Sink,
    waiting wait: (any Error) -> Void, _ add: (inout Sink, [UInt8]) throws -> Void
  ) async throws -> [Copy<Sink>] {
    // Seldom: every try has clients wait.
    try await patiently("the cluster", every: .seconds(1), waiting: wait) { patience in
      let report = try await StatusReport.survey(from: address)
      let cut = try await Cut(report, asked: address, on: executor)
      var copies = try zip(report.shards, try await cut.take()).map { shard, keys in
        Copy(sink: try SinkFailure.wrapping { try makeSink(shard.id) }, keys: keys)
      }
      // In turns: a node lets go of a copy that nobody asks for.
      var unread = ArraySlice(copies.indices)
      while let index = unread.popFirst() {
        guard let part = try await cut.nextPart(of: index) else { continue }
        try SinkFailure.wrapping { try add(&copies[index].sink, part) }
        patience.renew()
        unread.append(index)
      }
      try await cut.checkSlots()
      return copies
    }
  }
}

/// The connections of one try: one to each node, and one for each shard to its leader.
private struct Cut {
  private final class Line {
    var dialogue: ServerDialogue

    init(to address: SocketAddress, on executor: ReactorExecutor) async throws {
      dialogue = try await .begin(with: address, on: executor, timeout: .seconds(5))
    }
  }

  private let report: StatusReport
  private var nodes: [UInt32: Line] = [:]
  private var shards: [Line] = []

  /// Connects; a node that does not answer is left out, if all others have lost it, too.
  init(_ report: StatusReport, asked: SocketAddress, on executor: ReactorExecutor) async throws {
    self.report = report
    for node in report.nodes {
      guard let text = node.plainAddress else { continue }
      let address = node.id == report.node ? asked : try SocketAddress(parsing: text)
      do {
        nodes[node.id] = try await Line(to: address, on: executor)
      } catch  where !node.isConnected {}
    }
    for shard in report.shards {
      let leader = try report.leader(ofSlot: shard.firstSlot, asked: asked)
      shards.append(try await Line(to: leader, on: executor))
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
      // A node of an earlier version, which will not know it later either.
      let failure = CopyUnavailable(subject: "the cluster", cause: error)
      keys = .failure(ShardExport.SinkFailure(cause: failure))
    } catch {
      keys = .failure(error)
    }
    let releases = try? await export(holders.map { ($0, "RELEASE") })
    let counts = try keys.get()
    guard releases?.contains(0) == false else {
      throw StoreServerError("TRYAGAIN a node did not hold writes until all shards had answered")
    }
    try await checkNodes()
    return counts
  }

  /// The next part of a shard, by its place in the report; `nil` behind the last one.
  func nextPart(of index: Int) async throws -> [UInt8]? {
    try await shards[index].dialogue.ask(["CYCLADES", "EXPORT", "NEXT"], within: .seconds(30)).bytes
  }

  /// Throws when a shard has given slots away, which then may be in no copy.
  func checkSlots() async throws {
    for now in try await reports() {
      for (shard, before) in zip(now.shards, report.shards) where shard.lastSlot != before.lastSlot
      {
        throw ShardWasSplit(shard: before.id)
      }
    }
  }

  /// Throws when clients might write through a node that does not hold.
  private func checkNodes() async throws {
    for node in try await reports().flatMap(\.nodes) where node.isConnected && nodes[node.id] == nil
    {
      throw StoreServerError("TRYAGAIN node \(node.id) serves, but cannot be reached from here")
    }
  }

  private func reports() async throws -> [StatusReport] {
    var reports: [StatusReport] = []
    for line in nodes.values {
      let reply = try await line.dialogue.ask(["CYCLADES", "STATUS"], within: .seconds(5))
      reports.append(try StatusReport(json: reply.bytes ?? []))
    }
    return reports
  }

  /// Sends CYCLADES EXPORT with a word on several connections at once, and returns the numbers that are answered.
  private func export(_ requests: [(line: Line, word: String)]) async throws -> [Int] {
    for (line, word) in requests { try await line.dialogue.send(["CYCLADES", "EXPORT", word]) }
    var numbers: [Int] = []
    for (line, word) in requests {
      let reply = try await line.dialogue.reply(within: .seconds(5))
      guard let number = reply.integer else {
        throw StoreServerError("PROTOCOL a node answers EXPORT \(word) with \(reply)")
      }
      numbers.append(number)
    }
    return numbers
  }
}

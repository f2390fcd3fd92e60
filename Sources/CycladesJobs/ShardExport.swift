internal import CycladesClient
package import CycladesServer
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
    do {
      guard
        case .array(let libraries) = try await dialogue.ask(
          ["FUNCTION", "LIST"], within: .seconds(30)),
        !libraries.isEmpty
      else { return nil }
      return try await dialogue.ask(["FUNCTION", "DUMP"], within: .seconds(30)).bytes
    } catch let error as StoreServerError where error.description.hasPrefix("ERR unknown command") {
      // A build before the first release, which has no functions.
      return nil
    }
  }

  /// Reads a shard's snapshot, part by part, into a sink.
  ///
  /// The copy starts over with a new sink if the leader changes or needs a snapshot of its own.
  /// `shard` must be from `report`. `wait` is called with the error before each retry, and may
  /// throw to give up.
  ///
  /// - Returns: The sink, and the number of keys in the copy.
  package func copy<Sink>(
    _ shard: StatusReport.Shard, on executor: ReactorExecutor, into makeSink: () throws -> Sink,
    waiting wait: (any Error) throws -> Void = { _ in },
    _ add: (inout Sink, [UInt8]) throws -> Void
  ) async throws -> (sink: Sink, keys: Int) {
    try await retrying("shard \(shard.id)", every: .milliseconds(200), waiting: wait) { budget in
      var sink = try SinkFailure.wrapping(makeSink)
      let leader = try await leader(of: shard)
      var dialogue = try await ServerDialogue.begin(
        with: leader, on: executor, timeout: .seconds(5))
      let begun = try await dialogue.ask(
        ["CYCLADES", "EXPORT", "\(shard.id)"], within: .seconds(30))
      guard let keys = begun.integer else {
        throw StoreServerError("PROTOCOL unexpected reply to EXPORT from \(leader): \(begun)")
      }
      while let part = try await dialogue.ask(
        ["CYCLADES", "EXPORT", "NEXT"], within: .seconds(30)
      ).bytes {
        try SinkFailure.wrapping { try add(&sink, part) }
        budget.renew()
      }
      let now = try await StatusReport.fetch(from: leader).shards.first { $0.id == shard.id }
      guard now?.lastSlot == shard.lastSlot else {
        throw SinkFailure(cause: ShardWasSplit(shard: shard.id))
      }
      return (sink, keys)
    }
  }

  /// Retries `attempt` until it succeeds, fails permanently or exhausts its `RetryBudget`.
  func retrying<Copy>(
    _ subject: String, every interval: Duration, waiting wait: (any Error) throws -> Void,
    _ attempt: (RetryBudget) async throws -> Copy
  ) async throws -> Copy {
    let budget = RetryBudget()
    while true {
      budget.begin()
      do {
        return try await attempt(budget)
      } catch let failure as SinkFailure {
        throw failure.cause
      } catch let refusal as StoreServerError where Self.finalKinds.contains(refusal.kind) {
        throw CopyUnavailable(subject: subject, cause: refusal)
      } catch {
        guard budget.isLeft else {
          throw CopyUnavailable(subject: subject, cause: error)
        }
        try wait(error)
        try await Task.sleep(for: interval)
      }
    }
  }

  private func leader(of shard: StatusReport.Shard) async throws -> SocketAddress {
    try await StatusReport.survey(from: address)
      .leader(ofSlot: shard.firstSlot, asked: address)
  }

  /// Decides how long to retry one copy. It is a class because, with local variables instead, a
  /// debug build with Swift 6.3 never finishes.
  final class RetryBudget {
    /// The longest time without receiving a part.
    private static let time = Duration.seconds(120)
    /// The number of interrupted copies allowed once `time` has passed since the start.
    private static let interruptionLimit = 10

    private let start = ContinuousClock.now
    private var deadline = ContinuousClock.now + time
    private var interruptions = 0
    private var hasPart = false

    /// Whether to try again, after a failure.
    var isLeft: Bool {
      let now = ContinuousClock.now
      return now < deadline && (interruptions <= Self.interruptionLimit || now < start + Self.time)
    }

    /// Records the start of an attempt.
    func begin() {
      if hasPart { interruptions += 1 }
      hasPart = false
    }

    /// Records progress: a part has arrived.
    func renew() {
      hasPart = true
      deadline = ContinuousClock.now + Self.time
    }
  }

  /// Authentication and permission errors, which are not retried.
  private static let finalKinds: Set = ["NOPERM", "NOAUTH", "WRONGPASS"]

  /// An error of the sink, as opposed to the cluster. It is not retried.
  struct SinkFailure: Error {
    let cause: any Error

    static func wrapping<Value>(_ body: () throws -> Value) throws(SinkFailure) -> Value {
      do { return try body() } catch { throw SinkFailure(cause: error) }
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

/// A shard was split during the export, so some keys may be missing from the copy.
package struct ShardWasSplit: Error, CustomStringConvertible {
  let shard: UInt32

  package var description: String { "shard \(shard) was split during the copy; try again" }
}

/// A shard, or a cluster, that could not be copied in time.
package struct CopyUnavailable: Error, CustomStringConvertible {
  let subject: String
  let cause: any Error

  package var description: String { "cannot copy \(subject): \(cause)" }
}

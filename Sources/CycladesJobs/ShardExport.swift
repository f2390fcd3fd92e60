internal import CycladesClient
package import CycladesServer
package import CycladesTransport

/// Copies the shards of a running cluster, each as it is at one moment: with every write that was
/// acknowledged before, while commands go on.
package struct ShardExport {
  /// What the asked node says of its cluster.
  package let report: StatusReport
  let address: SocketAddress

  /// Asks a node, at either of its client ports.
  package init(through address: SocketAddress) async throws {
    self.address = address
    report = try await StatusReport.fetch(from: address)
  }

  /// The libraries of functions, as FUNCTION DUMP answers them; `nil` when there are none.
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
      // A cluster of an earlier version has none.
      return nil
    }
  }

  /// Reads a shard's snapshot part by part into a sink; begins anew, with another sink, when its leader
  /// changes or needs a snapshot for itself.
  ///
  /// - Parameters:
  ///   - shard: One of those in the report.
  ///   - wait: Hears why the shard cannot be copied yet, before each new try; what it throws ends the copy.
  /// - Returns: The sink, and the number of keys in the copy.
  package func copy<Sink>(
    _ shard: StatusReport.Shard, on executor: ReactorExecutor, into makeSink: () throws -> Sink,
    waiting wait: (any Error) throws -> Void = { _ in },
    _ add: (inout Sink, [UInt8]) throws -> Void
  ) async throws -> (sink: Sink, keys: Int) {
    try await patiently("shard \(shard.id)", every: .milliseconds(200), waiting: wait) { patience in
      var sink = try SinkFailure.wrapping(makeSink)
      let leader = try await leader(of: shard)
      var dialogue = try await ServerDialogue.begin(
        with: leader, on: executor, timeout: .seconds(5))
      let begun = try await dialogue.ask(
        ["CYCLADES", "EXPORT", "\(shard.id)"], within: .seconds(30))
      guard let keys = begun.integer else {
        throw StoreServerError("PROTOCOL node \(leader) answers EXPORT with \(begun)")
      }
      while let part = try await dialogue.ask(
        ["CYCLADES", "EXPORT", "NEXT"], within: .seconds(30)
      ).bytes {
        try SinkFailure.wrapping { try add(&sink, part) }
        patience.renew()
      }
      let now = try await StatusReport.fetch(from: leader).shards.first { $0.id == shard.id }
      guard now?.lastSlot == shard.lastSlot else {
        throw SinkFailure(cause: ShardWasSplit(shard: shard.id))
      }
      return (sink, keys)
    }
  }

  /// Tries to copy something until that succeeds, or there is no hope.
  func patiently<Copy>(
    _ subject: String, every interval: Duration, waiting wait: (any Error) throws -> Void,
    _ attempt: (Patience) async throws -> Copy
  ) async throws -> Copy {
    let patience = Patience()
    while true {
      patience.begin()
      do {
        return try await attempt(patience)
      } catch let failure as SinkFailure {
        throw failure.cause
      } catch let refusal as StoreServerError where Self.finalKinds.contains(refusal.kind) {
        throw CopyUnavailable(subject: subject, cause: refusal)
      } catch {
        guard patience.isLeft else {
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

  /// How long to wait for one copy. (A class: with variables in their place, the debugging build of Swift 6.3
  /// does not end.)
  final class Patience {
    /// For a leader that gives out something.
    private static let time = Duration.seconds(120)
    /// How often a copy may break off that had begun, when that time is over.
    private static let setbacksMax = 10

    private let start = ContinuousClock.now
    private var deadline = ContinuousClock.now + time
    private var setbacks = 0
    private var hasPart = false

    /// Whether to try again, after a failure.
    var isLeft: Bool {
      let now = ContinuousClock.now
      return now < deadline && (setbacks <= Self.setbacksMax || now < start + Self.time)
    }

    /// A copy begins, perhaps anew.
    func begin() {
      if hasPart { setbacks += 1 }
      hasPart = false
    }

    /// A part has come.
    func renew() {
      hasPart = true
      deadline = ContinuousClock.now + Self.time
    }
  }

  /// Errors that say that the user may not do what was asked for, now or later.
  private static let finalKinds: Set = ["NOPERM", "NOAUTH", "WRONGPASS"]

  /// What the sink throws, and not the cluster.
  struct SinkFailure: Error {
    let cause: any Error

    static func wrapping<Value>(_ body: () throws -> Value) throws(SinkFailure) -> Value {
      do { return try body() } catch { throw SinkFailure(cause: error) }
    }
  }
}

extension StatusReport {
  /// Where any client reaches the node that leads the shard of a slot.
  ///
  /// - Parameter asked: Where the report is from. A node that is alone leads all shards, and may not know by
  ///   which name others reach it.
  func leader(ofSlot slot: Int, asked: SocketAddress) throws -> SocketAddress {
    let shard = shards.first { ($0.firstSlot...$0.lastSlot).contains(slot) }
    guard let leader = shard?.leader, let node = nodes.first(where: { $0.id == leader }),
      let address = node.plainAddress
    else { throw StoreServerError("CLUSTERDOWN the shard of slot \(slot) has no leader") }
    if nodes.count == 1 { return asked }
    return try SocketAddress(parsing: address)
  }
}

/// A shard that has given slots to another one since the report was made: not all keys were copied.
package struct ShardWasSplit: Error, CustomStringConvertible {
  let shard: UInt32

  package var description: String { "shard \(shard) was split meanwhile: begin again" }
}

/// A shard, or a cluster, that could not be copied in time.
package struct CopyUnavailable: Error, CustomStringConvertible {
  let subject: String
  let cause: any Error

  package var description: String { "\(subject) cannot be copied: \(cause)" }
}

import CycladesReplicated
import FoundationEssentials
import Glibc
import Testing

@testable import CycladesReplicatedTests

private protocol Rules: Sendable {
  /// Whether a buyer gets only one seat.
  static var isStrict: Bool { get }
}

private enum Lenient: Rules { static let isStrict = false }
private enum Strict: Rules { static let isStrict = true }

private struct Seats<Release: Rules>: ReplicatedState, Codable {
  struct Sale: Codable {
    var buyer: String
    /// Otherwise the result does not show whether the seat was sold.
    var wantsReceipt = true
  }

  var left = 100
  var buyers: [String] = []

  mutating func apply(_ sale: Sale, _ context: ApplyContext) -> Int? {
    if left > 0, !Release.isStrict || !buyers.contains(sale.buyer) {
      left -= 1
      buyers.append(sale.buyer)
    }
    return sale.wantsReceipt ? left : nil
  }
}

private func singleNode(in folder: String) -> ReplicatedConfiguration {
  var configuration = ReplicatedConfiguration(
    cluster: "seats", node: 1, peers: [1: "127.0.0.1:0"], directory: folder)
  configuration.requestTimeout = .seconds(60)
  configuration.logger.logLevel = .critical
  return configuration
}

@Suite(.timeLimit(.minutes(5))) final class HistoryTests {
  private let folder = FileManager.default.temporaryDirectory.appending(path: "seats-\(UUID())")
    .path

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  /// Sells two seats to one buyer, in a process that is killed as soon as it has the second reply.
  private func sellAndDie(isSharded: Bool, wantsReceipt: Bool = true) async {
    await #expect(processExitsWith: .signal(SIGKILL)) {
      [folder = folder as String, isSharded = isSharded as Bool, receipt = wantsReceipt as Bool] in
      let node = try await AppNode(Seats<Lenient>(), singleNode(in: folder), isSharded: isSharded)
      for _ in 0..<2 { try await node.propose(.init(buyer: "ada", wantsReceipt: receipt)) }
      kill(getpid(), SIGKILL)
    }
  }

  /// Starts a release, reads how many seats are left, and stops it.
  private func seatsLeft(
    _ initial: Seats<some Rules>, isSharded: Bool, acceptsChange: Bool = false
  ) async throws -> Int {
    var configuration = singleNode(in: folder)
    configuration.acceptsChangedResults = acceptsChange
    let node = try await AppNode(initial, configuration, isSharded: isSharded)
    let left = try await node.state().left
    await node.stop()
    return left
  }

  @Test(arguments: [false, true])
  func theLogBeginsWithTheStateOfItsFounding(isSharded: Bool) async throws {
    await sellAndDie(isSharded: isSharded)
    #expect(try await seatsLeft(Seats<Lenient>(left: 1), isSharded: isSharded) == 98)
  }

  @Test(arguments: [false, true], [false, true])
  func aReplayWithOtherResultsIsRefused(isSharded: Bool, wantsReceipt: Bool) async throws {
    await sellAndDie(isSharded: isSharded, wantsReceipt: wantsReceipt)
    for _ in 0..<2 {
      let error = await failure {
        await (try AppNode(Seats<Strict>(), singleNode(in: folder), isSharded: isSharded)).stop()
      }
      let message = try #require(error?.message)
      #expect(error?.code == .incompatibleVersion)
      #expect(message.contains(isSharded ? "up to 1:" : "up to 0:"))
      #expect(message.contains(wantsReceipt ? "other results" : "another state"))
    }
    // The previous release leaves nothing to replay.
    #expect(try await seatsLeft(Seats<Lenient>(), isSharded: isSharded) == 98)
    #expect(try await seatsLeft(Seats<Strict>(left: 1), isSharded: isSharded) == 98)
  }

  @Test(arguments: [false, true])
  func otherResultsCanBeAccepted(isSharded: Bool) async throws {
    await sellAndDie(isSharded: isSharded)
    #expect(try await seatsLeft(Seats<Strict>(), isSharded: isSharded, acceptsChange: true) == 99)
    #expect(try await seatsLeft(Seats<Strict>(), isSharded: isSharded) == 99)
  }

  @Test func damagedRecordsDoNotKeepANodeDown() async throws {
    await sellAndDie(isSharded: false)
    for name in ["results", "initial-state"] {
      let file = URL(filePath: "\(folder)/\(name)")
      var bytes = try Data(contentsOf: file)
      // A process that dies leaves zeros after its results.
      let end = try name == "results" ? #require(bytes.lastIndex { $0 != 0 }) : bytes.count
      bytes[end - 20] ^= 1
      try bytes.dropLast(name == "results" ? 0 : 1).write(to: file)
    }
    #expect(try await seatsLeft(Seats<Lenient>(), isSharded: false) == 98)
  }

  @Test(arguments: [false, true])
  func aNodeThatJoinsUnderALaterReleaseReplaysNothing(isSharded: Bool) async throws {
    let nodes = try Nodes(2)
    let first = try await AppNode(Seats<Lenient>(), nodes[1, knowing: 1], isSharded: isSharded)
    for _ in 0..<3 { try await first.propose(.init(buyer: "ada")) }
    var joining = nodes[2]
    joining.isJoining = true
    let second = try await AppNode(Seats<Strict>(left: 1), joining, isSharded: isSharded)
    try await first.add(2, at: nodes.peers[2]!)
    #expect(try await second.state().left == 97)
    #expect(!nodes.log.has("diverged"))
    await first.stop()
    await second.stop()
  }
}

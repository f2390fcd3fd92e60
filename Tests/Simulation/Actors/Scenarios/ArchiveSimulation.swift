import CycladesActorTesting
import CycladesActors
import CycladesOperations
import CycladesState
import Foundation

distributed actor Saver: DurableActor {
  typealias ActorSystem = ActorCluster
  static let balance = ActorIndex<Saver, Int>("balance") { $0 }
  static let indexes: [any AnyActorIndex] = [balance]
  var state = 0

  distributed func read() -> Int { state }
  distributed func deposit(_ amount: Int) { state += amount }

  /// The money is in a message, or in a timer.
  distributed func transfer(_ amount: Int, to payee: String) async throws {
    state -= amount
    guard amount % 3 == 0 else {
      return try await send(to: Saver.self, payee) { try await $0.deposit(amount) }
    }
    try await schedule("\(amount)", after: .milliseconds(amount % 700)) {
      try await $0.deposit(amount)
    }
  }
}

/// What a backup of savers has.
struct Savings {
  private struct Balance: BackedUpValue {
    let bytes: SmallBytes

    init(bytes: SmallBytes, collectionCount: Int) { self.bytes = bytes }
    mutating func add(_ entry: Self, at slot: Int, toCollection ordinal: Int) {}
  }

  /// With the deposits that are on their way.
  private(set) var total = 0
  /// The amounts whose idempotency keys it has.
  private(set) var transfers = Set<Int>()

  init(in backup: String) throws {
    var (total, transfers) = (0, Set<Int>())
    try AppBackup(path: backup).readActors { _ in
    } state: { (_, _, balance: Balance) in
      total += try balance.bytes.decoded() as Int
    } record: { record in
      switch record {
      case .waiting(let message, _, _), .timer(let message, _):
        total += try message.arguments[0].decoded() as Int
      case .idempotencyKey(let name, _, _): transfers.insert(Int(name.split(separator: ":").last!)!)
      default: break
      }
    }
    self.total = total
    self.transfers = transfers
  }
}

func withScratchFolder(_ body: (String) throws -> Void) rethrows {
  let folder = NSTemporaryDirectory() + "cyclades-scratch-\(UUID())"
  defer { try? FileManager.default.removeItem(atPath: folder) }
  try body(folder)
}

/// Archives transfers under faults. Every mark must have the exact total, and the transfers of its time.
///
/// Unchecked: a simulation has one thread.
final class ArchiveSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  /// By amount, in milliseconds.
  private var beganAt: [Int: UInt64] = [:]
  private var acknowledgedAt: [Int: UInt64] = [:]

  static func simulate(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = 3
    options.sealBytes = seed % 3 == 0 ? 1 << 20 : 2000
    let run = ArchiveSimulation()
    try withScratchFolder { folder in
      let (archive, backup) = (folder + "/archive", folder + "/backup")
      try ActorSimulation.run([Saver.self], seed: seed, options: options) { simulation in
        try await withThrowingDiscardingTaskGroup { archiver in
          archiver.addTask { await archiveAlways(to: archive, seed: seed, simulation) }
          await withDiscardingTaskGroup { callers in
            for _ in 0..<3 { callers.addTask { await run.transfer(simulation) } }
          }
          await simulation.endFaults()
          let end = simulation.wallClockMilliseconds
          while (try? ArchiveListing(ArchiveFolder(path: archive)).ranges.last?.upperBound) ?? 0
            <= end + 3000
          {
            guard simulation.now < .seconds(200) else {
              throw Violation(message: "the archive has ended")
            }
            await simulation.sleep(for: .seconds(1))
          }
          archiver.cancelAll()
        }
      }
      var last = Set<Int>()
      try ActorSimulation.forEachMark(of: archive, in: backup) { time in
        let savings = try Savings(in: backup)
        guard savings.total == 0 else {
          throw Violation(message: "the total at \(time) is \(savings.total)")
        }
        guard last.isSubset(of: savings.transfers),
          savings.transfers.allSatisfy({ run.beganAt[$0]! <= time })
        else { throw Violation(message: "the mark at \(time) has the transfers of another time") }
        last = savings.transfers
      }
      guard last.isSuperset(of: run.acknowledgedAt.keys) else {
        throw Violation(message: "the last mark lacks acknowledged transfers")
      }
    }
  }

  /// An archiver ends with its node, and the next one waits for the lease.
  private static func archiveAlways(to folder: String, seed: UInt64, _ simulation: ActorSimulation)
    async
  {
    while !Task.isCancelled {
      try? await simulation.archive(to: folder, keeping: .seconds(seed % 2 == 0 ? 5 : 1000))
      await simulation.sleep(for: .seconds(1))
    }
  }

  private func transfer(_ simulation: ActorSimulation) async {
    while simulation.now < .seconds(8) {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<60)))
      let (amount, cluster) = (beganAt.count + 1, simulation.cluster)
      let (payer, payee) = ("\(simulation.random(in: 0..<8))", "\(simulation.random(in: 0..<8))")
      beganAt[amount] = simulation.wallClockMilliseconds
      do {
        try await cluster.withIdempotencyKey("\(amount)") {
          try await cluster.actor(Saver.self, payer).transfer(amount, to: payee)
        }
        acknowledgedAt[amount] = simulation.wallClockMilliseconds
      } catch {}
    }
  }
}

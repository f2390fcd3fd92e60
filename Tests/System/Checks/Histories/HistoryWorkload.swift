import CycladesTesting
import CycladesTools
import CycladesPaxos
import CycladesClient
import CycladesStore
import CycladesTransport
import Synchronization

/// Closed-loop tasks that read, write and increment a few keys, and record each call and reply with
/// their times.
final class HistoryWorkload: Sendable {
  let keyCount: Int
  private let target: Int
  private let seed: UInt64
  private let started = Atomic<Int>(0)
  private let isStopping = Atomic<Bool>(false)
  /// Operations that were answered.
  let answered = Atomic<Int>(0)

  init(keyCount: Int, operations: Int, seed: UInt64) {
    self.keyCount = keyCount
    target = operations
    self.seed = seed
  }

  var isOver: Bool {
    isStopping.load(ordering: .relaxed) || started.load(ordering: .relaxed) >= target
  }

  func stop() { isStopping.store(true, ordering: .relaxed) }

  /// Increments in two steps, which must appear atomic to other clients.
  private static let script = """
    local sum = (redis.call('GET', KEYS[1]) or 0) + ARGV[1]
    redis.call('SET', KEYS[1], sum)
    return sum
    """

  static func key(_ number: Int) -> String { "history-\(number)" }

  /// Runs one task until the target number of operations is reached.
  func run(_ task: Int, _ client: StoreClient) async -> HistoryRecord {
    var record = HistoryRecord()
    var random = SplitMix(seed: seed &+ UInt64(task) &* 0x9e37_79b9)
    while !isOver {
      started.add(1, ordering: .relaxed)
      let key = Int.random(in: 0..<keyCount, using: &random)
      let action: NumberSpecification.Action =
        switch Int.random(in: 0..<4, using: &random) {
        case 0: .write(Int.random(in: 1...1_000_000_000, using: &random))
        case 1: .add(Int.random(in: 1...9, using: &random))
        default: .read
        }
      await perform(action, key, client, &record)
    }
    return record
  }

  /// Performs one operation and records it, unless it is known to have had no effect.
  func perform(
    _ action: NumberSpecification.Action, _ key: Int, _ client: StoreClient,
    _ record: inout HistoryRecord
  ) async {
    let name = Self.key(key)
    let call = monotonicNanoseconds()
    var output: Int?
    var end: UInt64
    do throws(StoreClientError) {
      switch action {
      case .read:
        // A non-numeric value maps to a number that no history explains.
        output = try await client.getString(name).map { Int($0) ?? .min } ?? 0
      case .write(let number): try await client.set(name, number)
      case .add(let number) where Script.isSupported && number.isMultiple(of: 2):
        output = try await client.send("EVAL", Self.script, 1, name, number).integer
      case .add(let number): output = try await client.increment(name, by: number)
      }
      end = max(monotonicNanoseconds(), call + 1)
      answered.add(1, ordering: .relaxed)
    } catch {
      record.errors["\(error.code), \(error.outcome.rawValue)", default: 0] += 1
      if error.outcome == .notDone || action == .read { return }
      end = .max
    }
    record.operations.append(
      HistoryRecord.Operation(
        key: Int32(key), action: action, output: output, call: call, end: end))
  }
}

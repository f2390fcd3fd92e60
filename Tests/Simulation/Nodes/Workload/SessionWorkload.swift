import CycladesClient
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTesting

/// Exactly-once commands whose sessions are evicted, split and merged, and whose retries come late.
///
/// Each command increments a counter of its own, so any reply above 1 shows a second execution.
final class SessionWorkload: Workload {
  private(set) var failure: String?
  var isEnded = false

  private var random: SplitMix
  /// The hash tag of all counters.
  private let tag: String
  private var sessions: [(id: Int, sequence: Int)] = []
  private var sent: [[String]] = []
  /// The slots of each shard, as a client would see them.
  private let shards: () -> [Range<Int>]?
  private var lastShardCount = 0
  /// How many more sessions the current burst opens.
  private var burst = 2

  private static let retriesMax = 48

  init(seed: UInt64, shards: @escaping () -> [Range<Int>]?) {
    (random, self.shards) = (SplitMix(seed: seed), shards)
    tag = "{\(random.index(below: 1000))}"
  }

  func fail(_ message: String) { failure = failure ?? message }

  func opened(_ client: PipelineClient) { client.send([["SELECT", "2"]]) { _ in } }

  func next(for client: PipelineClient) {
    if isEnded { return }
    if let shards = shards(), shards.count != lastShardCount {
      // A split has copied the sessions, or a merge has united them.
      if shards.count < lastShardCount { send(sent, client) } else { crowd(shards, client) }
      (lastShardCount, burst) = (shards.count, burst + 1)
    }
    if random.chance(20) { burst += random.index(below: 6) }
    if !sessions.isEmpty, burst > 0 || random.chance(300) {
      increment(random.index(below: sessions.count), client)
    }
    if !sent.isEmpty, random.chance(100) { send([sent[random.index(below: sent.count)]], client) }
    if burst > 0 { open(client) }
  }

  private var slot: Int { Int(KeySlot(Array(tag.utf8).rawSpan).rawValue) }

  /// Uses the sessions once more, and evicts them from all shards but one, which keeps stale copies.
  private func crowd(_ shards: [Range<Int>], _ client: PipelineClient) {
    for index in sessions.indices { increment(index, client) }
    let spared = (slot + KeySlot.count / 2) % KeySlot.count
    let count = min(Knobs.current.clientSessionsMax, 8)
    for slots in shards where !slots.contains(spared) {
      let open = ["CYCLADES", "SESSION", "\(slots.lowerBound)"]
      client.send(Array(repeating: open, count: count)) { _ in }
    }
  }

  private func open(_ client: PipelineClient) {
    burst -= 1
    client.send([["CYCLADES", "SESSION", "\(slot)"]]) { [self] replies in
      guard let id = replies?[0].integer else { return }
      sessions = sessions.suffix(2) + [(id, 0)]
    }
  }

  private func increment(_ index: Int, _ client: PipelineClient) {
    sessions[index].sequence += 1
    let (id, sequence) = sessions[index]
    let command = [
      "CYCLADES", "ONCE", "\(id)", "\(sequence)", "1", "INCR", "\(tag)\(id):\(sequence)",
    ]
    if sent.count == Self.retriesMax { sent.remove(at: random.index(below: sent.count)) }
    sent.append(command)
    send([command], client)
  }

  private func send(_ commands: [[String]], _ client: PipelineClient) {
    for command in commands {
      client.send([command]) { [self] replies in
        guard let count = replies?[0].integer, count > 1 else { return }
        fail("an exactly-once command was executed twice: \(command.joined(separator: " "))")
      }
    }
  }
}

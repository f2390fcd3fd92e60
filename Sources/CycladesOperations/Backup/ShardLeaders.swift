import CycladesReplication
import CycladesState

/// Sends `BackupQuery`s to the leaders of an app's shards.
struct ShardLeaders: Sendable {
  /// A request has had no answer, which another attempt may get.
  struct Unanswered: Error, CustomStringConvertible {
    let description: String
  }

  /// Each has every *n*th shard.
  let sinks: [any CallSink]
  let shards: Range<Int>
  let runtime: any BackupRuntime

  /// Waits while the answer is pending. `nil` if the capture is gone.
  func ask(_ query: BackupQuery, of shard: Int) async throws -> [UInt8]? {
    let bytes = try [BackupQuery.kind] + StateCodec.codable().encode(query)
    let start = runtime.now
    while true {
      let reply: [UInt8]
      do {
        reply = try await sinks[shard % sinks.count].call(.leaderRead, bytes, group: UInt32(shard))
      } catch {
        throw Unanswered(description: "shard \(shard) was not read: \(error)")
      }
      guard reply.count > 1, reply[0] == 0 else {
        throw ReplicationError(.notDone, String(decoding: reply.dropFirst(), as: UTF8.self))
      }
      switch BackupQuery.Status(rawValue: reply[1]) {
      case .done: return Array(reply[2...])
      case .gone, nil: return nil
      case .pending:
        let backoff = min((runtime.now - start) / 8, .milliseconds(100))
        await runtime.sleep(for: .microseconds(500) + backoff)
      }
    }
  }

  /// Asks all shards at once. `nil` if any capture is gone.
  func askAll(_ query: @escaping @Sendable (Int) -> BackupQuery) async throws -> [[UInt8]]? {
    try await withThrowingTaskGroup(of: (Int, [UInt8]?).self) { group in
      for shard in shards { group.addTask { (shard, try await ask(query(shard), of: shard)) } }
      var answers: [[UInt8]]? = shards.map { _ in [] }
      for try await (shard, answer) in group {
        if let answer { answers?[shard] = answer } else { answers = nil }
      }
      return answers
    }
  }
}

/// Counts operations, and sums up the replies for a sample of the keys.
///
/// A counter with the final value n must have replied with each of 1 to n once. An update that is
/// lost, repeated or answered wrongly makes the replies differ from the audit of the state.
struct Tally: CustomStringConvertible {
  var operations = 0
  var sampledWrites = 0
  var sumOfReplies = 0

  /// The stride is a prime, so that the sample covers every group.
  static func isSampled(_ key: Int) -> Bool { key < 17 || key.isMultiple(of: 17) }

  /// Adds up the tallies of concurrent tasks.
  static func ofTasks(
    _ count: Int, on executor: (any TaskExecutor)? = nil,
    _ body: @escaping @Sendable (_ index: Int, inout Tally) async throws -> Void
  ) async throws -> Tally {
    try await withThrowingTaskGroup(of: Tally.self) { tasks in
      for index in 0..<count {
        tasks.addTask(executorPreference: executor) {
          var own = Tally()
          try await body(index, &own)
          return own
        }
      }
      var total = Tally()
      for try await part in tasks {
        total.operations += part.operations
        total.sampledWrites += part.sampledWrites
        total.sumOfReplies += part.sumOfReplies
      }
      return total
    }
  }

  /// Visits each key once, with that many tasks.
  static func ofKeys(
    _ keys: Range<Int>, tasks: Int,
    _ visit: @escaping @Sendable (_ key: Int, inout Tally) async throws -> Void
  ) async throws -> Tally {
    try await ofTasks(tasks) { index, tally in
      for key in stride(from: keys.lowerBound + index, to: keys.upperBound, by: tasks) {
        try await visit(key, &tally)
      }
    }
  }

  mutating func record(reply: Int, key: Int) {
    operations += 1
    guard Self.isSampled(key) else { return }
    sampledWrites += 1
    sumOfReplies += reply
  }

  mutating func record(finalValue: Int) {
    sampledWrites += finalValue
    sumOfReplies += finalValue * (finalValue + 1) / 2
  }

  var description: String { "\(operations) \(sampledWrites) \(sumOfReplies)" }
}
